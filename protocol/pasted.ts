/** An invitation or token without what terminals, mail programs and chats add to it. */
export function pastedWord(text: string): string {
  // White space and invisible characters anywhere, then quotes, brackets and a full stop around the word.
  return text
    .replace(/[\s\p{Cf}]/gu, "")
    .replace(/^\W+/, "")
    .replace(/[^\w-]{1,8}$/, "")
}
