# docs/runbook.md explains the alerts and docs/metrics.md the metrics. Tests keep both consistent with this file.
# Problems that a tenant must fix, such as a name collision or a missing namespace assignment, raise no alert unless a
# credential is about to expire. They appear in the order's status and on the dashboard.
groups:
  - name: c5c3-orders
    rules:
      - alert: C5C3WorkerNotPolling
        expr: absent(c5c3_worker_polling == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: No c5c3-orders worker is polling Temporal.
          description: >-
            For three minutes, no scraped worker has been polling Temporal for tasks. Existing resources are kept, but
            nothing is provisioned, repaired, rotated or deleted until a worker is available.
          runbook_url: docs/runbook.md#c5c3workernotpolling

      - alert: C5C3NoActiveWatcher
        expr: absent(c5c3_watcher_leading == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: No c5c3-orders watcher is active.
          description: >-
            No watcher has held the leader election Lease for three minutes. Changes to orders and their dependencies
            are not detected until a watcher is active again.
          runbook_url: docs/runbook.md#c5c3noactivewatcher

      - alert: C5C3RingsNotTaken
        expr: max(c5c3_watcher_oldest_pending_ring_age_seconds) > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Temporal is not accepting signals from the watcher.
          description: >-
            A signal to an order's workflow has been pending for {{ $value | humanizeDuration }}. The watcher keeps
            retrying, but changes to orders are not reconciled until Temporal accepts the signals.
          runbook_url: docs/runbook.md#c5c3ringsnottaken

      - alert: C5C3StreamStale
        expr: max by (cluster, kind) (c5c3_watcher_stream_age_seconds) > 180
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The watch on {{ $labels.kind }} in cluster {{ $labels.cluster }} is not receiving events.
          description: >-
            The last event arrived {{ $value | humanizeDuration }} ago. A healthy watch receives an event every minute.
          runbook_url: docs/runbook.md#c5c3streamstale

      - alert: C5C3TargetClusterUnusable
        expr: min by (cluster) (c5c3_watcher_cluster_engaged) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Secret that registers target cluster {{ $labels.cluster }} cannot be used.
          description: >-
            Orders on this cluster are not being watched. Check the watcher's log for the problem with the Secret.
          runbook_url: docs/runbook.md#c5c3targetclusterunusable

      - alert: C5C3ClusterRegisteredTwice
        expr: max by (cluster, served_as) (c5c3_watcher_cluster_duplicate_orders) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The same cluster seems to be registered as both {{ $labels.cluster }} and {{ $labels.served_as }}.
          description: >-
            {{ $value }} orders are listed under both names with the same UID. Run c5c3-orders doctor for the
            next step.
          runbook_url: docs/runbook.md#c5c3clusterregisteredtwice

      # A ControlPlane is probed every five minutes, so this alert and the next fire within 15 minutes of a fault.
      - alert: C5C3KORCNotResponding
        expr: max(c5c3_oldest_unanswered_probe_age_seconds) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: K-ORC has not answered the probe of a ControlPlane for {{ $value | humanizeDuration }}.
          description: >-
            The probe covers only K-ORC's Role controller. If K-ORC is down, or Keystone does not respond to it, nothing
            is created, rotated or deleted in Keystone. Ready orders stay Ready, and their credentials keep working
            until they expire. If only another controller of K-ORC is stuck, this alert does not fire.
          runbook_url: docs/runbook.md#c5c3korcnotresponding

      - alert: C5C3ControlPlaneNotReady
        expr: max by (reason) (c5c3_oldest_unready_order_age_seconds{kind="ControlPlane",reason!="Paused"}) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A ControlPlane has not been Ready for {{ $value | humanizeDuration }} ({{ $labels.reason }}).
          description: >-
            Its orders may not be provisioned or rotated. Common causes are a Keystone outage and a rejected admin
            credential. Run `c5c3-orders doctor` to see the ControlPlane and the cause.
          runbook_url: docs/runbook.md#c5c3controlplanenotready

      - alert: C5C3ControlPlaneNotServed
        expr: max(c5c3_unserved_control_planes) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} ControlPlanes are no longer managed, because planes.serve lacks their namespaces.'
          description: >-
            Their status is out of date, and their namespaces are no longer protected from deletion. Deleting such a
            namespace destroys the resources of all its tenants.
          runbook_url: docs/runbook.md#c5c3controlplanenotserved

      # WaitingForProject and WaitingForUser refer to another order, except for the two kinds in the `or` clauses.
      - alert: C5C3OrderStuck
        expr: >-
          max by (kind, reason) (
            c5c3_oldest_unready_order_age_seconds{reason!~"(Project|Service|ServiceAccount|RoleAssignment|Credential|Database|Vhost)Collision|CatalogNotAllowed|RegisteredLimitsNotServed|MessagingNot.*|(No|Ambiguous)ControlPlane|MissingKeystoneService|KeystoneServiceNotFound|NoAccountDeclared|Namespace.*|ClusterNameTooLong|SpecInvalid|(ControlPlane|User|Project)NotFound|ControlPlaneMismatch|(Role|Group|User|Project)NotAllowed|(Group|User)NameMismatch|AccessRevoked|DuplicateRoleAssignment|NoRoleOnProject|WaitingFor(User|Project|Account)|UnsupportedTarget|DatabaseName.*|(Database|Keystone)NotPublished|DeliveryRefused|DynamicCredentialsUnavailable"}
            or c5c3_oldest_unready_order_age_seconds{kind="KeystoneProject",reason="WaitingForProject"}
            or c5c3_oldest_unready_order_age_seconds{kind="RabbitMQVhost",reason="WaitingForUser"}
          ) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A {{ $labels.kind }} has not been Ready for {{ $value | humanizeDuration }} ({{ $labels.reason }}).
          description: At least one order of this kind with this reason has not been Ready for more than 30 minutes.
          runbook_url: docs/runbook.md#c5c3orderstuck

      - alert: C5C3ReplacedUserInUse
        expr: max by (kind) (c5c3_unfinished_rotations) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Clients of {{ $value }} {{ $labels.kind }} orders are still using a previous password.
          description: >-
            The previous RabbitMQ user is kept past its grace period, because deleting it would disconnect these
            clients.
          runbook_url: docs/runbook.md#c5c3replaceduserinuse

      - alert: C5C3CredentialRefreshOverdue
        expr: max(c5c3_orders{reason="CredentialRefreshOverdue"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} database credentials have not been rotated for 26 hours.'
          description: >-
            A database credential expires 48 hours after it is issued. The application then loses access to its
            database.
          runbook_url: docs/runbook.md#c5c3credentialrefreshoverdue

      # CredentialFailed counts only once a rotation is due, because a mistyped role in an order has that reason too.
      - alert: C5C3RotationFailing
        expr: >-
          sum by (kind) (c5c3_orders{reason="RotationRefused"}) > 0
          or max by (kind) (c5c3_oldest_due_rotation_age_seconds{reason!~"AllReady|Paused|Namespace.*|SpecInvalid|RoleNotAllowed|AccessRevoked|NoRoleOnProject|ProjectNotFound|ControlPlaneMismatch|DeliveryRefused"}) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Credential rotation is failing for a {{ $labels.kind }}.
          description: >-
            The credential in the Secret keeps working until it expires, which can happen within the order's grace
            period.
          runbook_url: docs/runbook.md#c5c3rotationfailing

      - alert: C5C3RotationDelayed
        expr: max by (kind) (c5c3_oldest_due_rotation_age_seconds{reason="AllReady"}) > 172800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The rotation of a Ready {{ $labels.kind }} is overdue by {{ $value | humanizeDuration }}.
          description: The current credential still works. The order's status shows what the rotation is waiting for.
          runbook_url: docs/runbook.md#c5c3rotationdelayed

      # The watcher checks each order against its own schedule. No reason is exempt, because frozen and paused orders expire too.
      - alert: C5C3CredentialExpiring
        expr: max by (kind, reason) (c5c3_expiring_credentials) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The credentials of {{ $value }} {{ $labels.kind }} orders expire soon or have expired ({{ $labels.reason }}).
          description: >-
            The credentials have not been rotated, so the workloads that use them lose access when they expire. Run
            `c5c3-orders doctor` to list the affected orders.
          runbook_url: docs/runbook.md#c5c3credentialexpiring

      - alert: C5C3TeardownStuck
        expr: >-
          max by (kind) (c5c3_oldest_deletion_age_seconds{reason="Deleting"}) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A {{ $labels.kind }} has been stuck in deletion for {{ $value | humanizeDuration }}.
          description: >-
            The finalizer keeps the order until its teardown is complete. This alert ignores deletions that are blocked
            because other orders still reference the order.
          runbook_url: docs/runbook.md#c5c3teardownstuck

      - alert: C5C3ChildrenWithoutOrder
        expr: sum by (kind) (c5c3_children_without_order) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} {{ $labels.kind }} objects belong to an order that no longer exists.'
          description: >-
            The operator will not remove these orphaned objects. Their resources remain in Keystone, OpenBao or MariaDB
            with no order to track them.
          runbook_url: docs/runbook.md#c5c3childrenwithoutorder

      - alert: C5C3PodNotEvicted
        expr: max by (order, workload_pod) (c5c3_unevicted_pod) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Pod {{ or $labels.workload_pod "(unknown)" }} still uses a replaced credential of {{ $labels.order }}.'
          description: >-
            The operator cannot evict the pod, which fails once that credential has expired or is revoked. The order's
            WorkloadsCurrent condition has the cause.
          runbook_url: docs/runbook.md#c5c3podnotevicted

      - alert: C5C3AssignmentEndsSoon
        expr: min by (assignment) (c5c3_assignment_end_timestamp_seconds)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The access of {{ $labels.assignment }} ends at {{ $value | humanizeTimestamp }}.'
          description: >-
            Its namespace assignment has an expiresAt within 14 days. The operator then revokes the access, and deletes
            nothing.
          runbook_url: docs/runbook.md#c5c3assignmentendssoon

      - alert: C5C3OrphansAboutToBeRevoked
        expr: max by (cluster) (c5c3_namespaces_with_pending_orphans) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} namespaces on cluster {{ $labels.cluster }} have lost orders whose access is about to be revoked.'
          description: >-
            The operator revokes the access of an order ten minutes after it has disappeared without a teardown. During
            a restore, pause the ControlPlane to prevent that.
          runbook_url: docs/runbook.md#c5c3orphansabouttoberevoked

      - alert: C5C3OrphansNotRevoked
        expr: max by (cluster) (c5c3_namespaces_with_unrevoked_orphans) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} namespaces on cluster {{ $labels.cluster }} have lost orders whose credentials still work.'
          description: >-
            The operator revokes nothing while three or more namespaces of a cluster are affected, because a restore
            may be in progress.
          runbook_url: docs/runbook.md#c5c3orphansnotrevoked

      - alert: C5C3OpenBaoUnreachable
        expr: >-
          (
            sum(increase(c5c3_openbao_request_duration_seconds_count{code=~"none|5.."}[10m])) > 0
            unless sum(increase(c5c3_openbao_request_duration_seconds_count{code=~"[24].."}[10m])) > 0
          )
          or sum(c5c3_orders{reason="SecretStoreNotReady"}) > 0
          or max(c5c3_unready_secret_stores) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: OpenBao is unreachable, or a secret store is not ready.
          description: >-
            For five minutes, every request from the operator to OpenBao has failed, or a ControlPlane's secret store
            has been missing or not ready. New database credentials and passwords are not issued or delivered. Existing
            credentials keep working until they expire.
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
          summary: '{{ $value | humanizePercentage }} of {{ $labels.kind }} reconciliations are failing.'
          description: A reconciliation counts as failed when one of its steps still returns an error after all retries.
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
          summary: '{{ $labels.workflow_type }} workflows are failing.'
          description: >-
            A failed workflow restarts automatically from a clean state. Repeated failures indicate a bug, or an upgrade
            that changed the sequence of workflow steps.
          runbook_url: docs/runbook.md#c5c3runsfailing
