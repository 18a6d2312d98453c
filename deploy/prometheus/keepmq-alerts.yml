# What somebody should look at. Thresholds are for a start: change them.
groups:
  - name: keepmq
    rules:
      - alert: KeepMQDown
        expr: up{job="keepmq"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: KeepMQ at {{ $labels.instance }} does not answer
      - alert: KeepMQNotReady
        expr: keepmq_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: KeepMQ at {{ $labels.instance }} cannot do its work
          description: /readyz and keepmq doctor say why. It needs its database and its data folder.
      - alert: KeepMQStorage
        expr: keepmq_storage_ok == 0
        labels: {severity: critical}
        annotations:
          summary: KeepMQ at {{ $labels.instance }} takes no message that must be kept
          description: The disk is full or fails. Nothing acknowledged is lost; publishers wait or are refused.
      - alert: KeepMQDiskFilling
        expr: keepmq_disk_free_bytes < 512 * 1024 * 1024 or predict_linear(keepmq_disk_free_bytes[6h], 24 * 3600) < 128 * 1024 * 1024 and keepmq_disk_free_bytes offset 6h
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk of KeepMQ at {{ $labels.instance }} is nearly full, or may be full within a day
          description: Free some space or enlarge the disk. Below 128 MiB, messages are refused.
      - alert: KeepMQHistoryStalled
        expr: keepmq_history_ok == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: KeepMQ at {{ $labels.instance }} does not record all events, or does not judge all alarms
          description: Run keepmq doctor for the cause. Check the disk and the database.
      - alert: KeepMQPartFailed
        expr: keepmq_parts_in_trouble{state="failed"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A part of KeepMQ at {{ $labels.instance }} has failed
          description: The console and keepmq doctor name the part, the cause and the remedy.
      - alert: KeepMQBackupOverdue
        expr: time() - (keepmq_backup_last_timestamp_seconds > 0) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: The last backup of KeepMQ at {{ $labels.instance }} is {{ $value | humanizeDuration }} old
          description: keepmq backup list shows the last error of each place.
      - alert: KeepMQMailFails
        expr: increase(keepmq_mail_attempts_total{result="failed"}[1h]) > 0 unless ignoring (result) increase(keepmq_mail_attempts_total{result="sent"}[1h]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: KeepMQ at {{ $labels.instance }} cannot send e-mail
          description: Alarms and alerts do not reach their people. keepmq letter list and the contacts' pages show the mail server's answer.
      - alert: KeepMQConnectionsFull
        expr: rate(keepmq_connections_refused_total{reason="full"}[5m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: KeepMQ at {{ $labels.instance }} has no room for more connections
          description: Raise mqtt.max_connections and the limit of open files.
      - alert: KeepMQClientsRefused
        expr: sum by (instance) (rate(keepmq_connects_refused_total[10m])) > 1 and sum by (instance) (rate(keepmq_connects_refused_total[10m])) > sum by (instance) (rate(keepmq_connects_total[10m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More clients are refused than let in at {{ $labels.instance }}
          description: A fleet may have lost its credentials, or somebody guesses. Look at the organisations' audit records.
      - alert: KeepMQCertificatesLate
        expr: keepmq_device_certificates{state="late"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} devices at {{ $labels.instance }} have not renewed their certificate in time"
          description: They are out when it ends. keepmq server renewals says how renewing goes; each organisation sees which devices (keepmq cert list --late).
      - alert: KeepMQQueueGrows
        expr: deriv(keepmq_queued_messages[30m]) > 10 and keepmq_queued_messages > 100000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Messages wait at {{ $labels.instance }}, and they become more
          description: Clients with persistent sessions stay away, or read more slowly than others write.
      - alert: KeepMQFilesShort
        expr: process_open_fds{job="keepmq"} / process_max_fds{job="keepmq"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: KeepMQ at {{ $labels.instance }} has nine of ten files open that it may
      - alert: KeepMQAPIFails
        expr: sum by (instance) (rate(keepmq_api_request_duration_seconds_count{code=~"5.."}[10m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The API at {{ $labels.instance }} fails
          description: Its log has each failure with the number of its request.
      - alert: KeepMQClusterDegraded
        expr: keepmq_cluster_problems > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster at {{ $labels.instance }} needs attention
          description: Run keepmq cluster status on any node for the cause and the remedy.
      - alert: KeepMQStandbyBehind
        expr: keepmq_standby_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The standby of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind
          description: A disaster would lose that much. Run keepmq cluster status on any node for the cause.
      - alert: KeepMQStandbyLagUnknown
        expr: max by (job) (last_over_time(keepmq_standby_lag_seconds[1d])) unless max by (job) (keepmq_standby_lag_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The standby's lag is no longer reported
          description: Run keepmq cluster status on any node. This alert ends after a day, also if you have removed the standby.
