# Adds the node `quorumbeat_new`.
- name: Join the cluster
  when: inventory_hostname == quorumbeat_new
  block:
    # The command waits until the node has joined, so it runs as a transient unit.
    - name: Invite the node
      ansible.builtin.command: >-
        systemd-run --unit quorumbeat-invite --collect
        --property RuntimeDirectory=quorumbeat-invite --property EnvironmentFile=-/etc/default/quorumbeat
        quorumbeat invite --minutes 5 --token-file /run/quorumbeat-invite/token
      delegate_to: "{{ quorumbeat_first }}"
      changed_when: true

    - name: Wait for the token
      ansible.builtin.wait_for:
        path: /run/quorumbeat-invite/token
        timeout: 60
        msg: "no token; see journalctl -u quorumbeat-invite on {{ quorumbeat_first }}"
      delegate_to: "{{ quorumbeat_first }}"

    - name: Read the token
      ansible.builtin.slurp:
        src: /run/quorumbeat-invite/token
      delegate_to: "{{ quorumbeat_first }}"
      no_log: true
      register: quorumbeat_token

    - name: Join with the token
      ansible.builtin.include_tasks: command.yml
      vars:
        quorumbeat_arguments: "{{ ['join', '-'] + (['--link', quorumbeat_link] if quorumbeat_link else []) }}"
        quorumbeat_input: "{{ quorumbeat_token.content | b64decode }}"

    - name: Start the agents
      ansible.builtin.systemd:
        name: quorumbeat
        state: started
        enabled: true
      delegate_to: "{{ item }}"
      loop: ["{{ quorumbeat_first }}", "{{ inventory_hostname }}"]

    - name: Wait for quorum
      ansible.builtin.command: quorumbeat status --json
      register: quorumbeat_status
      until: quorumbeat_status.stdout and (quorumbeat_status.stdout | from_json).status.rights.voice.held
      retries: 60
      delay: 1
      changed_when: false
      failed_when: false

  always:
    # After a join, the unit has ended by itself.
    - name: End the invitation
      ansible.builtin.command: systemctl stop quorumbeat-invite
      delegate_to: "{{ quorumbeat_first }}"
      changed_when: false
      failed_when: false
