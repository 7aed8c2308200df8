# vibemq.yaml - alerts for brokers whose plugin http (vibemq-http(7)) is read by Prometheus in the job "vibemq"
groups:
  - name: vibemq
    rules:
      - alert: VibemqDown
        expr: up{job="vibemq"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The broker or its machine is down, or the token of Prometheus is wrong."

      - alert: VibemqNotServing
        expr: vibemq_health == 2
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} serves no clients"
          description: >-
            {{ range printf "vibemq_health_info{instance=%q}" $labels.instance | query -}}
            {{ .Labels.reason }}: {{ .Labels.remedy }}{{ end }}

      - alert: VibemqDegraded
        expr: vibemq_health > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not healthy"
          description: >-
            {{ range printf "vibemq_health_info{instance=%q}" $labels.instance | query -}}
            {{ .Labels.reason }}: {{ .Labels.remedy }}{{ end }}

      - alert: VibemqMessagesLate
        expr: max without (reason, remedy) (vibemq_health_problem{cause="messages_late"})
        labels: { severity: warning }
        annotations:
          summary: "A consumer at {{ $labels.instance }} is stuck or far behind"
          description: >-
            {{ range printf "vibemq_health_problem{instance=%q,cause=%q}" $labels.instance $labels.cause | query -}}
            {{ .Labels.reason }}: {{ .Labels.remedy }}{{ end }}

      - alert: VibemqQueueNearlyFull
        expr: max without (reason, remedy) (vibemq_health_problem{cause="queue_filling"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The queue of a consumer at {{ $labels.instance }} is nearly full"
          description: >-
            {{ range printf "vibemq_health_problem{instance=%q,cause=%q}" $labels.instance $labels.cause | query -}}
            {{ .Labels.reason }}: {{ .Labels.remedy }}{{ end }}

      - alert: VibemqMessagesLost
        expr: max without (reason, remedy) (vibemq_health_problem{cause="messages_lost"})
        labels: { severity: warning }
        annotations:
          summary: "A consumer at {{ $labels.instance }} has lost messages"
          description: >-
            {{ range printf "vibemq_health_problem{instance=%q,cause=%q}" $labels.instance $labels.cause | query -}}
            {{ .Labels.reason }}: {{ .Labels.remedy }}{{ end }}

      - alert: VibemqDeadLetters
        expr: max without (reason, remedy) (vibemq_health_problem{cause="dead_letters"})
        labels: { severity: warning }
        annotations:
          summary: "Many messages at {{ $labels.instance }} become dead letters"
          description: >-
            {{ range printf "vibemq_health_problem{instance=%q,cause=%q}" $labels.instance $labels.cause | query -}}
            {{ .Labels.reason }}: {{ .Labels.remedy }}{{ end }}

      - alert: VibemqDeadLettersWait
        expr: vibemq_dead_letters_waiting > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} dead letters of {{ $labels.of }} wait at {{ $labels.instance }}"
          description: "Send them again or discard them, on the console's page Dead letters or with \"vibemqctl dead-letters\"."

      - alert: VibemqDeadLettersExpire
        expr: vibemq_dead_letters_expiry_seconds < 3 * 86400
        labels: { severity: warning }
        annotations:
          summary: "Dead letters of {{ $labels.of }} at {{ $labels.instance }} expire in {{ $value | humanizeDuration }}"
          description: "Then they are lost. Send them again, on the console's page Dead letters or with \"vibemqctl dead-letters\"."

      - alert: VibemqNoRoom
        expr: max without (reason, remedy) (vibemq_health_problem{cause="no_room"})
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses clients or messages for lack of room"
          description: >-
            {{ range printf "vibemq_health_problem{instance=%q,cause=%q}" $labels.instance $labels.cause | query -}}
            {{ .Labels.reason }}: {{ .Labels.remedy }}{{ end }}

      # The delay leaves time for a change that needs a restart of one node after the other.
      - alert: VibemqSettingsDiffer
        expr: vibemq_setting_differs_seconds > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees nodes that differ in {{ $labels.setting }}"
          description: "\"vibemqctl health\" names them. Give all nodes the same files, and run \"vibemqctl reload --all\". Restart a node that lacks a plugin."

      - alert: VibemqNotReady
        expr: vibemq_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "\"vibemqctl status\" says what the broker waits for."

      - alert: VibemqPeerDown
        expr: vibemq_peer_up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not connected to {{ $labels.peer }}"
          description: "That node is dead or cannot be reached. \"vibemqctl peers\" shows how the nodes see each other."

      - alert: VibemqNoCopy
        expr: vibemq_cluster_has_copy == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No other node has a copy of the journal of {{ $labels.instance }}"
          description: "If its machine is lost, so are its sessions. Its log says why there is no copy."

      - alert: VibemqNoFailover
        expr: vibemq_cluster_survives == 0 and max_over_time(vibemq_cluster_survives[1d]) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The cluster of {{ $labels.instance }} may no longer survive the loss of a node"
          description: "Perhaps a node was stopped and has not returned. \"vibemqctl cluster\" says what is missing."

      - alert: VibemqPeerSlow
        expr: vibemq_peer_waiting_messages > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is slower than {{ $labels.instance }}"
          description: "{{ $value }} messages wait for it. When max_spool_messages is reached, some are dropped."

      - alert: VibemqMessagesDropped
        expr: >
          increase(vibemq_dropped_queue_full_total[5m]) + increase(vibemq_dropped_all_queues_full_total[5m])
          + increase(vibemq_dropped_memory_total[5m]) + increase(vibemq_dropped_unsent_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops messages"
          description: "Clients read too slowly, or are away for too long. \"vibemqctl --sort dropped clients\" names them."

      # It fires for many denials, or for a few that keep coming, but not for a single one.
      - alert: VibemqDenials
        expr: >
          increase(vibemq_publishes_denied_total[5m]) + increase(vibemq_subscribes_denied_total[5m]) > 10
          or changes(vibemq_publishes_denied_total[1h]) + changes(vibemq_subscribes_denied_total[1h]) >= 3
          and increase(vibemq_publishes_denied_total[20m]) + increase(vibemq_subscribes_denied_total[20m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps denying messages or subscriptions"
          description: "Clients of MQTT 3 are not told that their messages are discarded. \"vibemqctl denials\" names them; check their roles."

      - alert: VibemqLoginsRefused
        expr: >
          increase(vibemq_logins_refused_total[5m]) > 10
          or changes(vibemq_logins_refused_total[1h]) >= 3 and increase(vibemq_logins_refused_total[20m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing logins"
          description: "Devices may be locked out by a wrong password or an expired certificate. \"vibemqctl refused\" names them, and says why."

      - alert: VibemqQueueFillsUp
        expr: predict_linear(vibemq_queue_full_percent[10m], 3600) > 100 and vibemq_queue_full_percent > 20
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The queue {{ with $labels.of }}of the dead letters of {{ . }}{{ else }}{{ $labels.queue }}{{ end }} at {{ $labels.instance }} will be full within an hour"
          description: "Then messages are dropped. Bring its consumer back, or raise its limit; see \"vibemqctl queues\"."

      - alert: VibemqQueuesHalfFull
        expr: vibemq_queues_half_full > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has queues that are more than half full"
          description: "A full queue drops messages. \"vibemqctl queues --by full\" names them."

      - alert: VibemqSegmentsNearLimit
        expr: vibemq_persist_segment_bytes / (vibemq_persist_segment_limit_bytes > 0) > 0.7
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Queues take {{ $value | humanizePercentage }} of their room on the disk of {{ $labels.instance }}"
          description: "Near the limit, the largest queue loses messages. \"vibemqctl queues\" names it."

      - alert: VibemqExportLags
        expr: vibemq_export_lag_seconds > 300 or vibemq_export_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The export {{ $labels.export }} at {{ $labels.instance }} fails or falls behind"
          description: "Its messages wait in its queue. \"vibemqctl exports\" shows the last error."

      # A query that has never found what it reads, or not for an hour. Skips for an ordinary condition are not suspicious.
      - alert: VibemqRuleSkipsAll
        expr: >
          (vibemq_rule_suspicious_total >= 10 and vibemq_rule_suspicious_total >= vibemq_rule_skipped_total
          and vibemq_export_sent_total == 0)
          or (increase(vibemq_rule_suspicious_total[1h]) >= 10
          and increase(vibemq_rule_suspicious_total[1h]) >= increase(vibemq_rule_skipped_total[1h])
          and increase(vibemq_export_sent_total[1h]) == 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The rule {{ $labels.export }} at {{ $labels.instance }} skips all messages"
          description: >-
            They lack what its query reads. "vibemqctl exports {{ $labels.export }}" shows the last topic and cause.
            If that member is rare, test it with IS NOT NULL in the query.

      - alert: VibemqMemoryNearLimit
        expr: vibemq_memory_bytes / vibemq_memory_limit_bytes > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory_limit"
          description: "When the limit is reached, the broker accepts no connections and drops messages."

      - alert: VibemqConnectionsRefused
        expr: >
          increase(vibemq_connections_refused_full_total[5m])
          + increase(vibemq_connections_refused_memory_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          description: "max_connections or memory_limit was reached."

      - alert: VibemqCertificateExpires
        expr: vibemq_listener_certificate_seconds < 14 * 86400 or vibemq_plugin_certificate_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate or revocation list of {{ $labels.listener }}{{ $labels.owner }} at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew it, and reload the broker. For a listener, \"vibemqctl listeners\" shows which file it is."

      # It expects a daily backup. Remove "> 0" to include brokers that never had one.
      - alert: VibemqBackupOld
        expr: time() - (vibemq_last_backup_timestamp_seconds > 0) > 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The last complete backup of {{ $labels.instance }} was {{ $value | humanizeDuration }} ago"
          description: "Check the job that runs \"vibemqctl backup FILE\", and its errors."

      - alert: VibemqDiskNearlyFull
        expr: vibemq_persist_disk_free_bytes < vibemq_persist_disk_size_bytes / 10 and vibemq_persist_disk_free_bytes < 5 * 1024 ^ 3
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The disk with the journal of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free"
          description: "Free some space. When the disk is full, the broker refuses messages and sessions that it would have to keep."

      - alert: VibemqJournalDiskFull
        expr: increase(vibemq_persist_disk_full_total[15m]) > 0 or increase(vibemq_journal_refused_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The disk with the journal of {{ $labels.instance }} is full"
          description: "The broker refuses messages and sessions that it would have to keep."
