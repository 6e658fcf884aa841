# Alerts are explained in docs/runbook.md and metrics in docs/metrics.md; tests keep the three consistent. An order that its owner must fix
# (a taken name, a namespace without consent) raises no alert, unless its credential is about to expire. The owner sees it
# in kubectl, and the dashboard counts it.
groups:
  - name: c5c3-orders
    rules:
      - alert: C5C3WorkerNotPolling
        expr: absent(c5c3_worker_polling == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: No worker serves orders.
          description: >-
            For three minutes no scraped worker was listed by Temporal as polling. Orders keep what they have;
            nothing new is provisioned, repaired or taken back until one is.
          runbook_url: docs/runbook.md#c5c3workernotpolling

      - alert: C5C3NoActiveWatcher
        expr: absent(c5c3_watcher_leading == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: No watcher is active.
          description: >-
            For three minutes no watcher held the Lease. Changes of orders and their dependencies are not received; they
            are picked up when a watcher is back.
          runbook_url: docs/runbook.md#c5c3noactivewatcher

      - alert: C5C3RingsNotTaken
        expr: max(c5c3_watcher_oldest_pending_ring_age_seconds) > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Temporal accepts no signals.
          description: >-
            A signal for an order has waited {{ $value | humanizeDuration }} for Temporal to take it. It is kept and tried
            again; orders are not served meanwhile.
          runbook_url: docs/runbook.md#c5c3ringsnottaken

      - alert: C5C3StreamStale
        expr: max by (cluster, kind) (c5c3_watcher_stream_age_seconds) > 180
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Changes of {{ $labels.kind }} on cluster {{ $labels.cluster }} are not received.
          description: >-
            The stream has been silent for {{ $value | humanizeDuration }}; a healthy one receives an event every minute.
          runbook_url: docs/runbook.md#c5c3streamstale

      - alert: C5C3TargetClusterUnusable
        expr: min by (cluster) (c5c3_watcher_cluster_engaged) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The registration of cluster {{ $labels.cluster }} cannot be used.
          description: No order on that cluster is watched. The watcher's log names the problem with the Secret.
          runbook_url: docs/runbook.md#c5c3targetclusterunusable

      - alert: C5C3ClusterRegisteredTwice
        expr: max by (cluster, served_as) (c5c3_watcher_cluster_duplicate_orders) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Clusters {{ $labels.cluster }} and {{ $labels.served_as }} are the same one.
          description: >-
            {{ $value }} orders are listed under both names. They are served under the name of the older registration,
            {{ $labels.served_as }}.
          runbook_url: docs/runbook.md#c5c3clusterregisteredtwice

      # WaitingForProject and WaitingForUser mean a wait for another order, except in the two kinds that are added again.
      - alert: C5C3OrderStuck
        expr: >-
          max by (kind, reason) (
            c5c3_oldest_unready_order_age_seconds{reason!~"(Project|Service|ServiceAccount|RoleAssignment|Database|Vhost)Collision|CatalogNotAllowed|RegisteredLimitsNotServed|MessagingNot.*|(No|Ambiguous)ControlPlane|MissingKeystoneService|KeystoneServiceNotFound|NoAccountDeclared|Namespace.*|ClusterNameTooLong|(ControlPlane|User|Project)NotFound|ControlPlaneMismatch|(Role|Group|Project)NotAllowed|GroupNameMismatch|AccessRevoked|DuplicateRoleAssignment|NoRoleOnProject|WaitingFor(User|Project)|UnsupportedTarget|DatabaseName.*|(Database|Keystone)NotPublished|DeliveryRefused|DynamicCredentialsUnavailable"}
            or c5c3_oldest_unready_order_age_seconds{kind="KeystoneProject",reason="WaitingForProject"}
            or c5c3_oldest_unready_order_age_seconds{kind="RabbitMQVhost",reason="WaitingForUser"}
          ) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A {{ $labels.kind }} has not been Ready for {{ $value | humanizeDuration }} ({{ $labels.reason }}).
          description: The first order of this kind and reason has waited for longer than half an hour.
          runbook_url: docs/runbook.md#c5c3orderstuck

      - alert: C5C3ReplacedUserInUse
        expr: max by (kind) (c5c3_unfinished_rotations) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Clients of {{ $value }} {{ $labels.kind }} orders still use a replaced password.
          description: The old user is kept after its grace period, because deleting it would cut these clients off.
          runbook_url: docs/runbook.md#c5c3replaceduserinuse

      - alert: C5C3CredentialRefreshOverdue
        expr: max(c5c3_orders{reason="CredentialRefreshOverdue"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} database credentials were not refreshed for 26 hours.'
          description: A credential expires 48 hours after it was fetched. Its application then loses the database.
          runbook_url: docs/runbook.md#c5c3credentialrefreshoverdue

      # CredentialFailed counts only once a rotation is due, because a mistyped role in an order has that reason too.
      - alert: C5C3RotationFailing
        expr: >-
          sum by (kind) (c5c3_orders{reason="RotationRefused"}) > 0
          or max by (kind) (c5c3_oldest_due_rotation_age_seconds{reason!~"AllReady|Paused|Namespace.*|RoleNotAllowed|AccessRevoked|NoRoleOnProject|ProjectNotFound|ControlPlaneMismatch|DeliveryRefused"}) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A {{ $labels.kind }} cannot get its next credential.
          description: The delivered credential works until it expires, which can be within its grace period.
          runbook_url: docs/runbook.md#c5c3rotationfailing

      - alert: C5C3RotationDelayed
        expr: max by (kind) (c5c3_oldest_due_rotation_age_seconds{reason="AllReady"}) > 172800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The rotation of a Ready {{ $labels.kind }} has been due for {{ $value | humanizeDuration }}.
          description: Its credential works, and the order names what the rotation waits for.
          runbook_url: docs/runbook.md#c5c3rotationdelayed

      # The watcher judges each order by its own schedule. No reason is exempt, because frozen and paused orders expire too.
      - alert: C5C3CredentialExpiring
        expr: max by (kind, reason) (c5c3_expiring_credentials) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The credentials of {{ $value }} {{ $labels.kind }} orders expire soon or have expired ({{ $labels.reason }}).
          description: They have not been replaced, so the workloads that use them lose access. `c5c3-orders doctor` lists the orders.
          runbook_url: docs/runbook.md#c5c3credentialexpiring

      - alert: C5C3TeardownStuck
        expr: >-
          max by (kind) (c5c3_oldest_deletion_age_seconds{reason="Deleting"}) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A deleted {{ $labels.kind }} has been there for {{ $value | humanizeDuration }}.
          description: >-
            Its finalizer waits until nothing of it is left. One that other orders hold by naming it is not meant here.
          runbook_url: docs/runbook.md#c5c3teardownstuck

      - alert: C5C3ChildrenWithoutOrder
        expr: sum by (kind) (c5c3_children_without_order) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} {{ $labels.kind }} objects name an order that is gone.'
          description: >-
            No teardown will remove them. Their resources in Keystone, OpenBao or MariaDB remain, untracked.
          runbook_url: docs/runbook.md#c5c3childrenwithoutorder

      - alert: C5C3OpenBaoUnreachable
        expr: >-
          (
            sum(increase(c5c3_openbao_request_duration_seconds_count{code=~"none|5.."}[10m])) > 0
            unless sum(increase(c5c3_openbao_request_duration_seconds_count{code=~"[24].."}[10m])) > 0
          )
          or sum(c5c3_orders{reason="SecretStoreNotReady"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: OpenBao does not answer.
          description: >-
            For five minutes every request of ours to OpenBao has failed, or a plane's secret store is not ready. New
            database credentials and passwords are not issued or delivered; those that are out there work until they end.
          runbook_url: docs/runbook.md#c5c3openbaounreachable

      - alert: C5C3ErrorRateHigh
        expr: >-
          (
            sum by (kind) (increase(c5c3_pass_duration_seconds_count{result="error"}[10m]))
            / sum by (kind) (increase(c5c3_pass_duration_seconds_count[10m]))
            > 0.25
          )
          and sum by (kind) (increase(c5c3_pass_duration_seconds_count{result="error"}[10m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the reconciliations of {{ $labels.kind }}s end in an error.'
          description: A reconciliation ends in an error when a step still fails after its retries.
          runbook_url: docs/runbook.md#c5c3errorratehigh

      - alert: C5C3RunsFailing
        expr: >-
          sum by (workflow_type) (
            increase(temporal_workflow_failed_total{
              workflow_type=~"Keystone.*|MariaDB.*|RabbitMQ.*|CredentialRotation|ControlPlane|Lockout"
            }[15m])
          ) > 0
          or
          sum by (workflow_type) (
            increase(temporal_workflow_task_execution_failed_total{
              workflow_type=~"Keystone.*|MariaDB.*|RabbitMQ.*|CredentialRotation|ControlPlane|Lockout"
            }[15m])
          ) > 2
          or
          sum by (workflow_type) (
            label_replace(increase(c5c3_watcher_restarts_total[15m]), "workflow_type", "$1", "kind", "(.*)")
          ) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Runs of {{ $labels.workflow_type }} fail.
          description: >-
            A run that fails comes back clean by itself; one that does so again and again is a defect, or an upgrade that
            changed the order of steps.
          runbook_url: docs/runbook.md#c5c3runsfailing
