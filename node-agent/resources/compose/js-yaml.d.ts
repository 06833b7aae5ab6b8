/** The part of js-yaml that is used. The package has no types of its own. */
declare module "js-yaml" {
  export function load(text: string): unknown
}
