- name: Install the package
  ansible.builtin.package:
    name: "{{ quorumbeat_package }}"
  when: not quorumbeat_package.endswith('.deb')

- name: Install the package from a file
  ansible.builtin.apt:
    deb: "{{ quorumbeat_package }}"
  when: quorumbeat_package.endswith('.deb')

# Also those outside --limit, because otherwise a new node would create a second cluster.
- name: Look for the cluster on all nodes
  ansible.builtin.stat:
    path: /etc/quorumbeat/cluster.toml
    get_checksum: false
    get_mime: false
    get_attributes: false
  delegate_to: "{{ item }}"
  loop: "{{ quorumbeat_nodes }}"
  run_once: true
  any_errors_fatal: true
  register: quorumbeat_files

- name: Choose the node that changes the cluster
  vars:
    members: "{{ quorumbeat_files.results | selectattr('stat.exists') | map(attribute='item') | list }}"
  ansible.builtin.set_fact:
    quorumbeat_members: "{{ members }}"
    quorumbeat_first: "{{ (members + quorumbeat_nodes) | first }}"

- name: Report a node that would be added
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} would become a node"
  changed_when: true
  when: ansible_check_mode and inventory_hostname not in quorumbeat_members

# With one member, an earlier run may have been interrupted.
- name: Create the cluster
  ansible.builtin.include_tasks: command.yml
  vars:
    quorumbeat_arguments: >-
      {{ ['init', '--yes', '--no-wait']
         + (['-'] if quorumbeat_invitation and not quorumbeat_members else [])
         + (['--cluster', quorumbeat_cluster] if quorumbeat_cluster else [])
         + (['--site', quorumbeat_site] if quorumbeat_site else [])
         + (['--link', quorumbeat_link] if quorumbeat_link else []) }}
    quorumbeat_input: "{{ quorumbeat_invitation }}"
  when: inventory_hostname == quorumbeat_first and quorumbeat_members | length < 2 and not ansible_check_mode

# The first node of a new cluster starts together with the second.
- name: Start the agent
  ansible.builtin.systemd:
    name: quorumbeat
    state: started
    enabled: true
  when: >-
    (inventory_hostname in quorumbeat_members and quorumbeat_members | length > 1)
    or (quorumbeat_nodes | length == 1 and (quorumbeat_members or not ansible_check_mode))

- name: Add the new nodes, one at a time
  ansible.builtin.include_tasks: join.yml
  loop: "{{ ansible_play_batch | reject('in', quorumbeat_members + [quorumbeat_first]) | list }}"
  loop_control:
    loop_var: quorumbeat_new
  when: not ansible_check_mode

- name: Add the witness
  ansible.builtin.include_tasks: command.yml
  vars:
    quorumbeat_arguments: "{{ ['witness', 'add', '-'] + ([] if ansible_check_mode else ['--yes']) }}"
    quorumbeat_input: "{{ quorumbeat_invitation }}"
  when: inventory_hostname == quorumbeat_first and quorumbeat_members and quorumbeat_invitation | length > 0

- name: Apply the configuration
  ansible.builtin.include_tasks: command.yml
  vars:
    quorumbeat_arguments: "{{ ['config', 'apply', '/dev/stdin', '--ensure'] + ([] if ansible_check_mode else ['--yes']) }}"
    quorumbeat_input: "{{ quorumbeat_config }}"
  when:
    - inventory_hostname == ansible_play_batch[0] and quorumbeat_config | length > 0
    - inventory_hostname in quorumbeat_members or not ansible_check_mode
