# Alert rules for Prometheus. Copy them to its rule_files, and scrape each agent that runs with --metrics.
groups:
  - name: quorumbeat
    rules:
      - alert: QuorumbeatServiceDown
        expr: quorumbeat_service_down == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} should run and does not"
          description: "On a node: quorumbeat status"
      - alert: QuorumbeatServiceBlocked
        expr: quorumbeat_service_blocked == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} waits for the proof that its former owner has stopped"
          description: "On a node: quorumbeat status. It names the command that helps."
      - alert: QuorumbeatReplicaAlone
        expr: >-
          sum by (service) (max by (service, node) (quorumbeat_replica_in_sync)) == 1
          and count by (service) (max by (service, node) (quorumbeat_replica_in_sync)) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "only one node has all writes of {{ $labels.service }}"
          description: "If that node fails, the service waits for it. quorumbeat status shows the replicas."
      - alert: QuorumbeatSiteLossNotSurvived
        expr: min by (service) (quorumbeat_site_loss_survived{other_sites="in-sync"}) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} would not survive the loss of its site"
          description: "quorumbeat status says why, in the line site loss."
      - alert: QuorumbeatWritesWait
        expr: max by (service) (quorumbeat_writes_waiting) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} takes no writes, because it waits for replicas"
          description: "On a node of its site: quorumbeat status."
      - alert: QuorumbeatDataDiverged
        expr: max by (service, node) (quorumbeat_replica_diverged) == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} keeps writes of {{ $labels.service }} that are nowhere else"
          description: "quorumbeat status names the folder. Read its README, and remove it afterwards."
      - alert: QuorumbeatNoQuorum
        expr: quorumbeat_quorate == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no quorum"
          description: "Start the other nodes of the site, or repair the way to them or to the witness."
      - alert: QuorumbeatAgentDown
        expr: up{job="quorumbeat"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "no agent answers at {{ $labels.instance }}"
          description: "systemctl status quorumbeat"
      - alert: QuorumbeatNodeDown
        expr: quorumbeat_nodes{state="down"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} misses {{ $value }} nodes"
          description: "quorumbeat status names them."
      - alert: QuorumbeatLinkDown
        expr: quorumbeat_link_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} is down"
          description: "quorumbeat ping {{ $labels.peer }}"
      - alert: QuorumbeatWitnessUnreachable
        expr: quorumbeat_witness_reachable == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not reach the witness"
          description: "quorumbeat status says why."
      - alert: QuorumbeatLate
        expr: quorumbeat_scheduling_delay_seconds > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the agent at {{ $labels.instance }} is late by {{ $value | humanizeDuration }}"
          description: "quorumbeat doctor"
      - alert: QuorumbeatClockNotSynchronised
        expr: quorumbeat_clock_synchronised == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "no time daemon keeps the clock of {{ $labels.instance }}"
          description: "quorumbeat doctor --only time-source"
