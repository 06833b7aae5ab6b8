# Runs quorumbeat with `quorumbeat_arguments`, and the secret `quorumbeat_input` on standard input. In check
# mode the caller leaves out --yes, so that the command only says whether anything differs.
- name: Run quorumbeat {{ quorumbeat_arguments[0] }}
  ansible.builtin.command:
    argv: "{{ ['quorumbeat'] + quorumbeat_arguments + ['--json'] }}"
    stdin: "{{ quorumbeat_input }}"
  check_mode: false
  no_log: true
  register: quorumbeat_result
  changed_when: false
  failed_when: false

# The output has no secrets, but no_log would hide it.
- name: Result of quorumbeat {{ quorumbeat_arguments[0] }}
  ansible.builtin.debug:
    msg: "{{ quorumbeat_result.stderr_lines or quorumbeat_result.msg }}"
  failed_when: quorumbeat_result.rc != 0
  changed_when: >-
    quorumbeat_result.rc == 0
    and (quorumbeat_result.stdout | from_json).get('differs' if ansible_check_mode else 'changed', false)
