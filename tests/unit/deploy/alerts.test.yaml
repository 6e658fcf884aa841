# For `promtool test rules`: each alert has a firing and a healthy case. A test counts the cases.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: nothing runs
    interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 4m
        alertname: C5C3WorkerNotPolling
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: &worker_not_polling
              summary: No c5c3-orders worker is polling Temporal.
              description: For three minutes, no scraped worker has been polling Temporal for tasks. Existing resources are kept, but nothing is provisioned, repaired, rotated or deleted until a worker is available.
              runbook_url: docs/runbook.md#c5c3workernotpolling
      - {eval_time: 2m, alertname: C5C3WorkerNotPolling, exp_alerts: []}
      - eval_time: 4m
        alertname: C5C3NoActiveWatcher
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: &no_active_watcher
              summary: No c5c3-orders watcher is active.
              description: No watcher has held the leader election Lease for three minutes. Changes to orders and their dependencies are not detected until a watcher is active again.
              runbook_url: docs/runbook.md#c5c3noactivewatcher
      - {eval_time: 2m, alertname: C5C3NoActiveWatcher, exp_alerts: []}

  - name: workers that do not poll, watchers that do not lead
    interval: 1m
    input_series:
      - {series: 'c5c3_worker_polling{instance="a"}', values: 0x10}
      - {series: 'c5c3_worker_polling{instance="b"}', values: 0x10}
      - {series: 'c5c3_watcher_leading{instance="a"}', values: 0x10}
    alert_rule_test:
      - eval_time: 4m
        alertname: C5C3WorkerNotPolling
        exp_alerts:
          - {exp_labels: {severity: critical}, exp_annotations: *worker_not_polling}
      - eval_time: 4m
        alertname: C5C3NoActiveWatcher
        exp_alerts:
          - {exp_labels: {severity: critical}, exp_annotations: *no_active_watcher}

  - name: all is well, with a standby, orders that come and go, and refusals that are their owners' business
    interval: 1m
    input_series:
      - {series: 'c5c3_worker_polling{instance="a"}', values: 0x60}
      - {series: 'c5c3_worker_polling{instance="b"}', values: 1x60}
      - {series: 'c5c3_watcher_leading{instance="a"}', values: 0x60}
      - {series: 'c5c3_watcher_leading{instance="b"}', values: 1x60}
      - {series: c5c3_watcher_oldest_pending_ring_age_seconds, values: '0 5 30 59x57'}
      - {series: 'c5c3_watcher_stream_age_seconds{cluster="edge-1",kind="Secret"}', values: '0 30 60 70 170x56'}
      - {series: 'c5c3_watcher_cluster_engaged{cluster="edge-1"}', values: 1x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneProject",reason="ProjectCollision"}', values: 90000+60x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneProject",reason="NamespaceNotAssigned"}', values: 90000+60x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="MariaDBDatabase",reason="DatabaseNameReserved"}', values: 90000+60x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneProject",reason="WaitingForProject"}', values: 60x60}
      - {series: 'c5c3_oldest_deletion_age_seconds{kind="KeystoneProject",reason="ReferencedByRoleAssignments"}', values: 90000+60x60}
      - {series: 'c5c3_oldest_deletion_age_seconds{kind="KeystoneProject",reason="Deleting"}', values: 20x60}
      - {series: 'c5c3_oldest_due_rotation_age_seconds{kind="KeystoneUser",reason="AllReady"}', values: 80000+60x60}
      - {series: 'c5c3_oldest_due_rotation_age_seconds{kind="KeystoneUser",reason="Paused"}', values: 900000+60x60}
      - {series: 'c5c3_children_without_order{kind="Project"}', values: '0 0 3 3 0x56'}
      - {series: 'c5c3_namespaces_with_unrevoked_orphans{cluster="edge"}', values: '0 0 3 0x57'}
      - {series: 'c5c3_namespaces_with_pending_orphans{cluster="edge"}', values: '0 0 1 0x57'}
      - {series: 'c5c3_orders{kind="KeystoneService",ready="False",reason="WaitingForCatalog"}', values: 3x60}
      - {series: 'c5c3_openbao_request_duration_seconds_count{method="GET",code="200"}', values: 0+6x60}
      - {series: 'c5c3_openbao_request_duration_seconds_count{method="GET",code="none"}', values: 0+1x60}
      - {series: 'c5c3_pass_duration_seconds_count{kind="KeystoneProject",result="ready"}', values: 0+30x60}
      - {series: 'c5c3_pass_duration_seconds_count{kind="KeystoneProject",result="error"}', values: 0+3x60}
      - {series: 'temporal_workflow_failed_total{workflow_type="KeystoneProject"}', values: 4x60}
      - {series: 'temporal_workflow_failed_total{workflow_type="SomebodyElses"}', values: 0+4x60}
    alert_rule_test:
      - {eval_time: 50m, alertname: C5C3WorkerNotPolling, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3NoActiveWatcher, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3RingsNotTaken, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3StreamStale, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3TargetClusterUnusable, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3ClusterRegisteredTwice, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3OrderStuck, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3CredentialRefreshOverdue, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3RotationFailing, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3RotationDelayed, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3TeardownStuck, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3ChildrenWithoutOrder, exp_alerts: []}
      - {eval_time: 3m, alertname: C5C3OrphansNotRevoked, exp_alerts: []}
      - {eval_time: 3m, alertname: C5C3OrphansAboutToBeRevoked, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3AssignmentEndsSoon, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3PodNotEvicted, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3OpenBaoUnreachable, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3ErrorRateHigh, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3RunsFailing, exp_alerts: []}

  - name: few orders, all of them in error
    interval: 1m
    input_series:
      - {series: 'c5c3_pass_duration_seconds_count{kind="KeystoneProject",result="error"}', values: '0 1 1 1 1 1 2 2 2 2 2 3x50'}
    alert_rule_test:
      - {eval_time: 20m, alertname: C5C3ErrorRateHigh, exp_alerts: []}

  - name: a credential with a mistyped role is only a warning
    interval: 1m
    input_series:
      - {series: 'c5c3_orders{kind="KeystoneApplicationCredential",reason="CredentialFailed"}', values: 1x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneApplicationCredential",reason="CredentialFailed"}', values: 0+60x60}
    alert_rule_test:
      - {eval_time: 50m, alertname: C5C3RotationFailing, exp_alerts: []}
      - eval_time: 37m
        alertname: C5C3OrderStuck
        exp_alerts:
          - exp_labels: {severity: warning, kind: KeystoneApplicationCredential, reason: CredentialFailed}
            exp_annotations:
              summary: A KeystoneApplicationCredential has not been Ready for 37m 0s (CredentialFailed).
              description: At least one order of this kind with this reason has not been Ready for more than 30 minutes.
              runbook_url: docs/runbook.md#c5c3orderstuck

  - name: other mistakes of tenants raise no alert
    interval: 1m
    input_series:
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneRoleAssignment",reason="ProjectNotAllowed"}', values: 0+60x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneRoleAssignment",reason="RoleAssignmentCollision"}', values: 0+60x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneRoleAssignment",reason="WaitingForProject"}', values: 0+60x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneRoleAssignment",reason="WaitingForUser"}', values: 0+60x60}
      - {series: 'c5c3_oldest_due_rotation_age_seconds{kind="KeystoneUser",reason="ProjectNotFound"}', values: 0+60x60}
      - {series: 'c5c3_oldest_due_rotation_age_seconds{kind="KeystoneApplicationCredential",reason="DeliveryRefused"}', values: 0+60x60}
    alert_rule_test:
      - {eval_time: 50m, alertname: C5C3RotationFailing, exp_alerts: []}
      - {eval_time: 50m, alertname: C5C3OrderStuck, exp_alerts: []}

  - name: a vhost waits for its user on the broker, and not for another order
    interval: 1m
    input_series:
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="RabbitMQVhost",reason="WaitingForUser"}', values: 0+60x60}
    alert_rule_test:
      - eval_time: 37m
        alertname: C5C3OrderStuck
        exp_alerts:
          - exp_labels: {severity: warning, kind: RabbitMQVhost, reason: WaitingForUser}
            exp_annotations:
              summary: A RabbitMQVhost has not been Ready for 37m 0s (WaitingForUser).
              description: At least one order of this kind with this reason has not been Ready for more than 30 minutes.
              runbook_url: docs/runbook.md#c5c3orderstuck

  - name: rotations that do not happen
    interval: 1m
    input_series:
      - {series: 'c5c3_oldest_due_rotation_age_seconds{kind="KeystoneApplicationCredential",reason="CredentialFailed"}', values: 180+60x60}
      - {series: 'c5c3_orders{kind="KeystoneUser",reason="RotationRefused"}', values: 1x60}
      - {series: 'c5c3_oldest_due_rotation_age_seconds{kind="KeystoneService",reason="ServiceAccountsFailed"}', values: 180+60x60}
      - {series: 'c5c3_oldest_due_rotation_age_seconds{kind="KeystoneUser",reason="AllReady"}', values: 180000x60}
    alert_rule_test:
      - eval_time: 9m
        alertname: C5C3RotationFailing
        exp_alerts:
          - exp_labels: {severity: critical, kind: KeystoneApplicationCredential}
            exp_annotations:
              summary: Credential rotation is failing for a KeystoneApplicationCredential.
              description: The credential in the Secret keeps working until it expires, which can happen within the order's grace period.
              runbook_url: docs/runbook.md#c5c3rotationfailing
          - exp_labels: {severity: critical, kind: KeystoneUser}
            exp_annotations:
              summary: Credential rotation is failing for a KeystoneUser.
              description: The credential in the Secret keeps working until it expires, which can happen within the order's grace period.
              runbook_url: docs/runbook.md#c5c3rotationfailing
          - exp_labels: {severity: critical, kind: KeystoneService}
            exp_annotations:
              summary: Credential rotation is failing for a KeystoneService.
              description: The credential in the Secret keeps working until it expires, which can happen within the order's grace period.
              runbook_url: docs/runbook.md#c5c3rotationfailing
      - eval_time: 6m
        alertname: C5C3RotationDelayed
        exp_alerts:
          - exp_labels: {severity: warning, kind: KeystoneUser}
            exp_annotations:
              summary: The rotation of a Ready KeystoneUser is overdue by 2d 2h 0m 0s.
              description: The current credential still works. The order's status shows what the rotation is waiting for.
              runbook_url: docs/runbook.md#c5c3rotationdelayed

  # The series are those of tests/unit/watcher/test_statistics.py: the frozen order's credential expires after three hours.
  - name: a frozen order alerts before its credential expires, and a healthy one on a short schedule never does
    interval: 1m
    input_series:
      - {series: 'c5c3_earliest_credential_expiry_seconds{kind="KeystoneApplicationCredential",reason="AllReady"}', values: 95x200}
      - {series: 'c5c3_earliest_credential_expiry_seconds{kind="KeystoneApplicationCredential",reason="NamespaceNotAssigned"}', values: 10800-60x200}
      - {series: 'c5c3_expiring_credentials{kind="KeystoneApplicationCredential",reason="NamespaceNotAssigned"}', values: _x120 1x80}
    alert_rule_test:
      - {eval_time: 119m, alertname: C5C3CredentialExpiring, exp_alerts: []}
      - eval_time: 121m
        alertname: C5C3CredentialExpiring
        exp_alerts: &frozen_credential_expiring
          - exp_labels: {severity: critical, kind: KeystoneApplicationCredential, reason: NamespaceNotAssigned}
            exp_annotations:
              summary: The credentials of 1 KeystoneApplicationCredential orders expire soon or have expired (NamespaceNotAssigned).
              description: The credentials have not been rotated, so the workloads that use them lose access when they expire. Run `c5c3-orders doctor` to list the affected orders.
              runbook_url: docs/runbook.md#c5c3credentialexpiring
      - {eval_time: 195m, alertname: C5C3CredentialExpiring, exp_alerts: *frozen_credential_expiring}

  - name: paused and Ready orders alert too, but not for the moment between an edit of the schedule and the rotation
    interval: 1m
    input_series:
      - {series: 'c5c3_expiring_credentials{kind="KeystoneService",reason="AllReady"}', values: 2x10}
      - {series: 'c5c3_expiring_credentials{kind="MariaDBDatabase",reason="Paused"}', values: 3x10}
      - {series: 'c5c3_expiring_credentials{kind="KeystoneApplicationCredential",reason="AllReady"}', values: _x5 1 stale}
    alert_rule_test:
      - eval_time: 5m
        alertname: C5C3CredentialExpiring
        exp_alerts:
          - exp_labels: {severity: critical, kind: KeystoneService, reason: AllReady}
            exp_annotations:
              summary: The credentials of 2 KeystoneService orders expire soon or have expired (AllReady).
              description: The credentials have not been rotated, so the workloads that use them lose access when they expire. Run `c5c3-orders doctor` to list the affected orders.
              runbook_url: docs/runbook.md#c5c3credentialexpiring
          - exp_labels: {severity: critical, kind: MariaDBDatabase, reason: Paused}
            exp_annotations:
              summary: The credentials of 3 MariaDBDatabase orders expire soon or have expired (Paused).
              description: The credentials have not been rotated, so the workloads that use them lose access when they expire. Run `c5c3-orders doctor` to list the affected orders.
              runbook_url: docs/runbook.md#c5c3credentialexpiring

  - name: all is ill
    interval: 1m
    input_series:
      - {series: 'c5c3_watcher_oldest_pending_ring_age_seconds', values: 0+60x60}
      - {series: 'c5c3_watcher_stream_age_seconds{cluster="edge-1",kind="Secret"}', values: 0+60x60}
      - {series: 'c5c3_watcher_cluster_engaged{cluster="edge-1"}', values: 0x60}
      - {series: 'c5c3_watcher_cluster_engaged{cluster="edge-2"}', values: 1x60}
      - {series: 'c5c3_watcher_cluster_duplicate_orders{cluster="edge-3",served_as="edge-2"}', values: 4x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneProject",reason="WaitingForProject"}', values: 0+60x60}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="MariaDBDatabase",reason="DatabaseCollision"}', values: 0+60x60}
      - {series: 'c5c3_oldest_deletion_age_seconds{kind="MariaDBDatabase",reason="Deleting"}', values: 0+60x60}
      - {series: 'c5c3_children_without_order{kind="User"}', values: 2x60}
      - {series: 'c5c3_unevicted_pod{order="MariaDBDatabase:shop/db",workload_pod="web-0"}', values: 1x60}
      - {series: 'c5c3_namespaces_with_unrevoked_orphans{cluster="edge"}', values: 4x60}
      - {series: 'c5c3_namespaces_with_pending_orphans{cluster="lab"}', values: 2x60}
      - {series: 'c5c3_assignment_end_timestamp_seconds{assignment="bio@edge"}', values: 1806530400x60}
      - {series: 'c5c3_orders{kind="MariaDBDatabase",reason="CredentialRefreshOverdue"}', values: 3x60}
      - {series: 'c5c3_children_without_order{kind="Project"}', values: 0x60}
      - {series: 'c5c3_openbao_request_duration_seconds_count{method="POST",code="none"}', values: 0+2x60}
      - {series: 'c5c3_openbao_request_duration_seconds_count{method="POST",code="200"}', values: 7x60}
      - {series: 'c5c3_pass_duration_seconds_count{kind="MariaDBDatabase",result="ready"}', values: 0+5x60}
      - {series: 'c5c3_pass_duration_seconds_count{kind="MariaDBDatabase",result="error"}', values: 0+5x60}
      - {series: 'temporal_workflow_failed_total{workflow_type="KeystoneProjectTeardown"}', values: 0+1x60}
    alert_rule_test:
      - eval_time: 4m
        alertname: C5C3RingsNotTaken
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Temporal is not accepting signals from the watcher.
              description: A signal to an order's workflow has been pending for 4m 0s. The watcher keeps retrying, but changes to orders are not reconciled until Temporal accepts the signals.
              runbook_url: docs/runbook.md#c5c3ringsnottaken
      - {eval_time: 2m, alertname: C5C3RingsNotTaken, exp_alerts: []}
      - eval_time: 4m
        alertname: C5C3AssignmentEndsSoon
        exp_alerts:
          - exp_labels: {severity: warning, assignment: bio@edge}
            exp_annotations:
              summary: The access of bio@edge ends at 2027-03-31 22:00:00 +0000 UTC.
              description: Its namespace assignment has an expiresAt within 14 days. The operator then revokes the access, and deletes nothing.
              runbook_url: docs/runbook.md#c5c3assignmentendssoon
      - eval_time: 6m
        alertname: C5C3StreamStale
        exp_alerts:
          - exp_labels: {severity: warning, cluster: edge-1, kind: Secret}
            exp_annotations:
              summary: The watch on Secret in cluster edge-1 is not receiving events.
              description: The last event arrived 6m 0s ago. A healthy watch receives an event every minute.
              runbook_url: docs/runbook.md#c5c3streamstale
      - {eval_time: 4m, alertname: C5C3StreamStale, exp_alerts: []}
      - eval_time: 6m
        alertname: C5C3TargetClusterUnusable
        exp_alerts:
          - exp_labels: {severity: warning, cluster: edge-1}
            exp_annotations:
              summary: The Secret that registers target cluster edge-1 cannot be used.
              description: Orders on this cluster are not being watched. Check the watcher's log for the problem with the Secret.
              runbook_url: docs/runbook.md#c5c3targetclusterunusable
      - {eval_time: 4m, alertname: C5C3TargetClusterUnusable, exp_alerts: []}
      - eval_time: 6m
        alertname: C5C3ClusterRegisteredTwice
        exp_alerts:
          - exp_labels: {severity: warning, cluster: edge-3, served_as: edge-2}
            exp_annotations:
              summary: The same cluster seems to be registered as both edge-3 and edge-2.
              description: 4 orders are listed under both names with the same UID. Run c5c3-orders doctor for the next step.
              runbook_url: docs/runbook.md#c5c3clusterregisteredtwice
      - {eval_time: 4m, alertname: C5C3ClusterRegisteredTwice, exp_alerts: []}
      - eval_time: 37m
        alertname: C5C3OrderStuck
        exp_alerts:
          - exp_labels: {severity: warning, kind: KeystoneProject, reason: WaitingForProject}
            exp_annotations:
              summary: A KeystoneProject has not been Ready for 37m 0s (WaitingForProject).
              description: At least one order of this kind with this reason has not been Ready for more than 30 minutes.
              runbook_url: docs/runbook.md#c5c3orderstuck
      - {eval_time: 34m, alertname: C5C3OrderStuck, exp_alerts: []}
      - eval_time: 37m
        alertname: C5C3TeardownStuck
        exp_alerts:
          - exp_labels: {severity: warning, kind: MariaDBDatabase}
            exp_annotations:
              summary: A MariaDBDatabase has been stuck in deletion for 37m 0s.
              description: The finalizer keeps the order until its teardown is complete. This alert ignores deletions that are blocked because other orders still reference the order.
              runbook_url: docs/runbook.md#c5c3teardownstuck
      - eval_time: 6m
        alertname: C5C3CredentialRefreshOverdue
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 3 database credentials have not been rotated for 26 hours.
              description: A database credential expires 48 hours after it is issued. The application then loses access to its database.
              runbook_url: docs/runbook.md#c5c3credentialrefreshoverdue
      - {eval_time: 34m, alertname: C5C3TeardownStuck, exp_alerts: []}
      - eval_time: 16m
        alertname: C5C3ChildrenWithoutOrder
        exp_alerts:
          - exp_labels: {severity: warning, kind: User}
            exp_annotations:
              summary: 2 User objects belong to an order that no longer exists.
              description: The operator will not remove these orphaned objects. Their resources remain in Keystone, OpenBao or MariaDB with no order to track them.
              runbook_url: docs/runbook.md#c5c3childrenwithoutorder
      - {eval_time: 14m, alertname: C5C3ChildrenWithoutOrder, exp_alerts: []}
      - eval_time: 3m
        alertname: C5C3PodNotEvicted
        exp_alerts:
          - exp_labels: {severity: warning, order: "MariaDBDatabase:shop/db", workload_pod: web-0}
            exp_annotations:
              summary: Pod web-0 still uses a replaced credential of MariaDBDatabase:shop/db.
              description: The operator cannot evict the pod, which fails once that credential has expired or is revoked. The order's WorkloadsCurrent condition has the cause.
              runbook_url: docs/runbook.md#c5c3podnotevicted
      - eval_time: 3m
        alertname: C5C3OrphansAboutToBeRevoked
        exp_alerts:
          - exp_labels: {severity: critical, cluster: lab}
            exp_annotations:
              summary: 2 namespaces on cluster lab have lost orders whose access is about to be revoked.
              description: The operator revokes the access of an order ten minutes after it has disappeared without a teardown. During a restore, pause the ControlPlane to prevent that.
              runbook_url: docs/runbook.md#c5c3orphansabouttoberevoked
      - eval_time: 3m
        alertname: C5C3OrphansNotRevoked
        exp_alerts:
          - exp_labels: {severity: critical, cluster: edge}
            exp_annotations:
              summary: 4 namespaces on cluster edge have lost orders whose credentials still work.
              description: The operator revokes nothing while three or more namespaces of a cluster are affected, because a restore may be in progress.
              runbook_url: docs/runbook.md#c5c3orphansnotrevoked
      - eval_time: 8m
        alertname: C5C3OpenBaoUnreachable
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: &openbao
              summary: OpenBao is unreachable, or a secret store is not ready.
              description: For five minutes, every request from the operator to OpenBao has failed, or a ControlPlane's secret store has been missing or not ready. New database credentials and passwords are not issued or delivered. Existing credentials keep working until they expire.
              runbook_url: docs/runbook.md#c5c3openbaounreachable
      - {eval_time: 4m, alertname: C5C3OpenBaoUnreachable, exp_alerts: []}
      - eval_time: 20m
        alertname: C5C3ErrorRateHigh
        exp_alerts:
          - exp_labels: {severity: warning, kind: MariaDBDatabase}
            exp_annotations:
              summary: 50% of MariaDBDatabase reconciliations are failing.
              description: A reconciliation counts as failed when one of its steps still returns an error after all retries.
              runbook_url: docs/runbook.md#c5c3errorratehigh
      - eval_time: 20m
        alertname: C5C3RunsFailing
        exp_alerts:
          - exp_labels: {severity: warning, workflow_type: KeystoneProjectTeardown}
            exp_annotations:
              summary: KeystoneProjectTeardown workflows are failing.
              description: A failed workflow restarts automatically from a clean state. Repeated failures indicate a bug, or an upgrade that changed the sequence of workflow steps.
              runbook_url: docs/runbook.md#c5c3runsfailing

  - name: a store that is not ready
    interval: 1m
    input_series:
      - {series: 'c5c3_orders{kind="KeystoneService",ready="False",reason="SecretStoreNotReady"}', values: 1x60}
    alert_rule_test:
      - eval_time: 6m
        alertname: C5C3OpenBaoUnreachable
        exp_alerts:
          - {exp_labels: {severity: critical}, exp_annotations: *openbao}

  - name: a workload that has not restarted after a rotation
    interval: 1m
    input_series:
      - {series: 'c5c3_unfinished_rotations{kind="RabbitMQVhost"}', values: 2x70 0x10}
    alert_rule_test:
      - {eval_time: 59m, alertname: C5C3ReplacedUserInUse, exp_alerts: []}
      - eval_time: 61m
        alertname: C5C3ReplacedUserInUse
        exp_alerts:
          - exp_labels: {severity: warning, kind: RabbitMQVhost}
            exp_annotations:
              summary: Clients of 2 RabbitMQVhost orders are still using a previous password.
              description: The previous RabbitMQ user is kept past its grace period, because deleting it would disconnect these clients.
              runbook_url: docs/runbook.md#c5c3replaceduserinuse
      - {eval_time: 75m, alertname: C5C3ReplacedUserInUse, exp_alerts: []}

  - name: OpenBao is sealed while all orders are Ready
    interval: 1m
    input_series:
      - {series: c5c3_unready_secret_stores, values: 0x4 1x10 0x10}
    alert_rule_test:
      - {eval_time: 9m, alertname: C5C3OpenBaoUnreachable, exp_alerts: []}
      - eval_time: 10m
        alertname: C5C3OpenBaoUnreachable
        exp_alerts:
          - {exp_labels: {severity: critical}, exp_annotations: *openbao}
      - {eval_time: 17m, alertname: C5C3OpenBaoUnreachable, exp_alerts: []}

  - name: K-ORC stops just after a probe, so the next one is five minutes later
    interval: 1m
    input_series:
      - {series: 'c5c3_oldest_unanswered_probe_age_seconds{instance="leader"}', values: 0x4 0+60x14 0x5}
      - {series: 'c5c3_oldest_unanswered_probe_age_seconds{instance="standby"}', values: 0x25}
    alert_rule_test:
      - eval_time: 12m
        alertname: C5C3KORCNotResponding
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: K-ORC has not answered the probe of a ControlPlane for 7m 0s.
              description: The probe covers only K-ORC's Role controller. If K-ORC is down, or Keystone does not respond to it, nothing is created, rotated or deleted in Keystone. Ready orders stay Ready, and their credentials keep working until they expire. If only another controller of K-ORC is stuck, this alert does not fire.
              runbook_url: docs/runbook.md#c5c3korcnotresponding
      - {eval_time: 21m, alertname: C5C3KORCNotResponding, exp_alerts: []}

  - name: Keystone starts to reject the admin just after a probe, which the next probe reports within a minute
    interval: 1m
    input_series:
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="ControlPlane",reason="AuthenticationFailed"}', values: _x6 0+60x13 stale}
    alert_rule_test:
      - eval_time: 13m
        alertname: C5C3ControlPlaneNotReady
        exp_alerts:
          - exp_labels: {severity: critical, reason: AuthenticationFailed}
            exp_annotations:
              summary: A ControlPlane has not been Ready for 7m 0s (AuthenticationFailed).
              description: Its orders may not be provisioned or rotated. Common causes are a Keystone outage and a rejected admin credential. Run `c5c3-orders doctor` to see the ControlPlane and the cause.
              runbook_url: docs/runbook.md#c5c3controlplanenotready
      - {eval_time: 21m, alertname: C5C3ControlPlaneNotReady, exp_alerts: []}

  - name: an upgrade drops two namespaces from planes.serve
    interval: 1m
    input_series:
      - {series: 'c5c3_unserved_control_planes{instance="leader"}', values: 2x10 0x5}
      - {series: 'c5c3_unserved_control_planes{instance="standby"}', values: 0x16}
    alert_rule_test:
      - eval_time: 5m
        alertname: C5C3ControlPlaneNotServed
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 2 ControlPlanes are no longer managed, because planes.serve lacks their namespaces.
              description: Their status is out of date, and their namespaces are no longer protected from deletion. Deleting such a namespace destroys the resources of all its tenants.
              runbook_url: docs/runbook.md#c5c3controlplanenotserved
      - {eval_time: 12m, alertname: C5C3ControlPlaneNotServed, exp_alerts: []}

  - name: a busy K-ORC, a paused and a new ControlPlane, a waiting order, and a handover to CobaltCore
    interval: 1m
    input_series:
      - {series: c5c3_oldest_unanswered_probe_age_seconds, values: 0+60x5 0x5}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="ControlPlane",reason="Paused"}', values: 900+60x10}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="ControlPlane",reason="WaitingForKORC"}', values: 0+60x5 stale}
      - {series: 'c5c3_oldest_unready_order_age_seconds{kind="KeystoneUser",reason="WaitingForUser"}', values: 900+60x10}
      - {series: c5c3_unserved_control_planes, values: 0 1x4 0x5}
    alert_rule_test:
      - {eval_time: 5m, alertname: C5C3KORCNotResponding, exp_alerts: []}
      - {eval_time: 5m, alertname: C5C3ControlPlaneNotReady, exp_alerts: []}
      - {eval_time: 5m, alertname: C5C3ControlPlaneNotServed, exp_alerts: []}
