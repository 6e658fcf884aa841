# What each reason of a condition means, and what to do. `c5c3-orders explain` prints these remedies, and
# `python -m docs.generate` writes them into docs/reasons.md. `Remedy` in remedies.py describes a reason's fields.
#
# Each entry is a chapter for some kinds. A chapter without `kinds`, or a table without `conditions`, is for all of them.
# A remedy may have the placeholders {order}, {namespace}, {scope}, {place}, {plane} and {plane_namespace}.

# All kinds
- tables:
    - conditions: [Ready]
      reasons:
        AllReady:
          meaning: >-
            True: all requested resources exist.
        NotAllReady:
          meaning: Another condition is False, a step failed, or the deletion is blocked. The message gives the cause.
          help: >-
            Look up the reason of the first other condition that is False. `c5c3-orders explain {order}` shows all
            conditions.
        Paused:
          meaning: >-
            The order or its ControlPlane has the annotation `c5c3.io/paused`, so the operator updates only the order's
            status.
          who: tenant
          help: >-
            Run `c5c3-orders unpause {order}`. If the message names the ControlPlane or another order, unpause that
            instead; only the platform team can unpause a ControlPlane. A pause also stops credential rotation, so
            credentials can expire during a long pause.
    - conditions: []
      reasons:
        Deleting:
          meaning: The order is being deleted.
          who: tenant
          help: >-
            Wait for the deletion to finish. If it is stuck, the message of the `Ready` condition shows what it is
            waiting for, and `c5c3-orders explain {order}` lists the remaining child objects.
        AccessRevoked:
          meaning: >-
            The platform team has revoked the namespace's access, or the operator has revoked that of an earlier order
            with this name, which disappeared without a teardown.
          who: platform
          help: >-
            To restore a namespace's access, run the command in the message. An order that has returned regains its
            access automatically, unless it is paused.
          in_message: true
        ControlPlaneNotFound:
          meaning: >-
            The referenced ControlPlane does not exist. An order on a target cluster reports `NamespaceNotAssigned`
            instead.
          who: tenant
          help: >-
            If the order was Ready before, keep it, and ask the platform team to restore the ControlPlane. Otherwise
            compare `spec.controlPlaneRef` with the name and namespace that the platform team gave you. Without
            `controlPlaneRef.namespace`, the ControlPlane is looked up in the order's own namespace. The field is
            immutable, so delete the order and create it again to correct it.
        AssignmentInvalid:
          meaning: >-
            The part of the ControlPlane that allows this namespace has an unknown key or an invalid value. The order is
            frozen: nothing is created, rotated or repaired.
          who: platform
          help: >-
            Correct or remove the key that the message names. `c5c3-orders doctor` lists all such keys, and suggests
            their correct spelling.
          frozen: true
        ControlPlaneInvalid: &control-plane-invalid
          meaning: >-
            The ControlPlane has an invalid value, which an older CRD accepted. Its orders are frozen: nothing is
            created, rotated or repaired.
          who: platform
          help: Correct or remove the field of the ControlPlane that the message names.
          frozen: true

- kinds:
    - KeystoneProject
    - KeystoneUser
    - KeystoneRoleAssignment
    - KeystoneApplicationCredential
    - KeystoneCatalogEntry
    - MariaDBDatabase
    - RabbitMQVhost
  tables:
    - conditions: []
      reasons:
        NamespaceNotAssigned:
          meaning: >-
            The ControlPlane does not allow orders from this namespace on this cluster. The order is frozen: nothing is
            created, rotated or repaired.
          who: platform
          help: >-
            Assign the namespace and list the roles that it may request: `c5c3-orders plane assign {plane}
            {place}=ROLE,...`
          frozen: true
        SpecInvalid:
          meaning: >-
            The order breaks a rule of its CRD, because its cluster has a modified or outdated CRD. The order is frozen:
            nothing is created, rotated or repaired.
          who: tenant
          help: >-
            Correct the field that the message names. If you edited it, restore its previous value. Deleting an invalid
            order revokes its access, but retains its project, schema or vhost regardless of `deletionPolicy`.
          frozen: true
        ClusterNameTooLong:
          meaning: The target cluster's name has more than 63 characters, so it does not fit in a label.
          who: platform
          help: Register the cluster again using a Secret with a shorter name, and delete the previous Secret.
          in_message: true

- kinds:
    - KeystoneProject
    - KeystoneUser
    - KeystoneRoleAssignment
    - KeystoneApplicationCredential
    - KeystoneCatalogEntry
    - KeystoneService
  tables:
    - conditions: []
      reasons:
        WaitingForAdminCredential: &waiting-for-admin-credential
          meaning: >-
            The ControlPlane's admin credential is not ready yet or has stopped working, so K-ORC cannot authenticate.
          who: platform
          help: >-
            Run `c5c3-orders list controlplanes --not-ready`, and look up the reason that the ControlPlane reports. The
            order continues automatically once the ControlPlane is Ready.
    - conditions: [ProjectReady, UserReady, AssignmentReady, CredentialReady, CatalogReady, AccountReady]
      reasons:
        MissingInKeystone:
          meaning: A resync found that a resource or role assignment was deleted in Keystone.
          who: platform
          help: >-
            For a role, an endpoint or an application credential, run the command in the message, and then `c5c3-orders
            resync {order}`. If a role was deleted on purpose, the tenant removes it from its orders instead. A deleted
            project or user cannot be restored, so the tenant must delete and recreate its order. For a KeystoneService,
            follow the message instead.
        DisabledInKeystone:
          meaning: A resync found that a resource was disabled in Keystone. The operator never re-enables it.
          who: platform
          help: >-
            If the resource was disabled by mistake, run the `openstack` command in the message as a Keystone
            administrator, and then `c5c3-orders resync {order}`.
        ChangedInKeystone:
          meaning: A resync found that a name, type, URL, interface or region was changed in Keystone.
          who: platform
          help: >-
            To revert the change, run the `openstack` command in the message as a Keystone administrator. Then run
            `c5c3-orders resync {order}`.
        NotCheckedInKeystone:
          meaning: The last resync could not check Keystone for drift. The condition stays True.
          who: platform
          help: >-
            Run `c5c3-orders explain ControlPlane {plane}` to see whether the admin credential works, and check that
            Keystone is reachable. Then run `c5c3-orders resync {order}`.
    - conditions: [ProjectReady, UserReady, CatalogReady, AccountReady]
      reasons:
        ProbingForCollision:
          meaning: The order is waiting for K-ORC to check whether the name is available in Keystone.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows K-ORC's message
            for each child object. If K-ORC has reported nothing, check that its Deployment is running.
    - conditions: [ProjectReady, UserReady, CredentialReady, CatalogReady, AccountReady]
      reasons:
        TransportErrorRetryFailed:
          meaning: >-
            K-ORC stopped retrying after a network error, and the worker could not reset the object's status to trigger
            a retry.
          who: platform
          help: >-
            The worker is probably missing an RBAC rule. Run `c5c3-orders doctor` to identify it. Add `rbac.create:
            true` to your Helm values and upgrade the chart. Without Helm, rerun `c5c3-orders install` with your
            original options.

- kinds: [KeystoneProject]
  tables:
    - conditions: [ProjectReady]
      reasons:
        ProjectProvisioned:
          meaning: >-
            True: the project exists.
        ProjectCollision:
          meaning: >-
            The project name is unavailable: Keystone has a project with this name that the order did not create,
            another order has claimed the name, or the ControlPlane reserves it. This reason is also reported if an
            order in another namespace already uses the same generated object names.
          who: tenant
          help: >-
            Delete the order, and recreate it with a different `spec.projectName`. To use the existing project instead,
            set `spec.existing: true`, and ask the platform team to run the command in the message. If the generated
            names are in use, choose a different `metadata.name` instead.
          in_message: true
        ProjectNotAllowed:
          meaning: >-
            The order sets `spec.existing: true`, but the ControlPlane's namespace assignment does not list a project
            with this name and domain in `allowedProjects`. The order is frozen: nothing is created, rotated or
            repaired.
          who: platform
          help: >-
            Check that the project belongs to this team, and run the command in the message. The team can then use every
            role and group in its namespace assignment on that project.
          in_message: true
          frozen: true
        WaitingForProject:
          meaning: K-ORC is creating or updating the project.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows K-ORC's message
            for each child object. If K-ORC has reported nothing, check that its Deployment is running.
        ProjectFailed:
          meaning: >-
            K-ORC reported a terminal error or created a second project; the project was deleted, disabled or renamed in
            Keystone; or the ID in the ControlPlane's `allowedProjects` does not match the project.
          who: platform
          help: >-
            Depending on the message, revert the change in Keystone, correct the ControlPlane's namespace assignment, or
            fix the error that K-ORC reports. Then run `c5c3-orders resync {order}`. If the project was deleted, the
            tenant must delete and recreate the order. If there are two projects, choose one by running the matching
            command in the message.
        ProjectError:
          meaning: >-
            `spec.existing` was changed after the project was provisioned, or the ControlPlane now allows a different
            project ID. Otherwise, a Kubernetes API request failed, a name is invalid, or the name of a child object is
            already in use.
          who: platform
          help: >-
            If the message mentions `existing` or a project ID, revert that edit or follow the message. Otherwise, run
            `c5c3-orders doctor` to check for a missing RBAC rule or CRD. A failed request is retried automatically. If
            the message names an object that this order did not create, ask the tenant to use a different order name.
            Do not delete that object, because that would also delete the resource that it manages.
        ReferencedByRoleAssignments: &referenced-by-role-assignments
          meaning: The deletion is blocked because KeystoneRoleAssignments still refer to this order.
          who: tenant
          help: >-
            To finish the deletion, delete the listed orders. If one is already being deleted, run `c5c3-orders explain`
            on it to see what it is waiting for. If the deletion was a mistake and the listed orders are not being
            deleted, you can undo it.
          see: how-to/deletions.md#undo-a-blocked-deletion
        ReferencedByApplicationCredentials: &referenced-by-application-credentials
          meaning: The deletion is blocked because KeystoneApplicationCredentials still refer to this order.
          who: tenant
          help: >-
            To finish the deletion, delete the listed orders. If one is already being deleted, run `c5c3-orders explain`
            on it to see what it is waiting for. If the deletion was a mistake and the listed orders are not being
            deleted, you can undo it.
          see: how-to/deletions.md#undo-a-blocked-deletion
    - conditions: [QuotasReady]
      reasons:
        QuotasSet:
          meaning: >-
            True: each service has confirmed the quotas of the ControlPlane's namespace assignment. An administrator may
            have changed them since.
        WaitingForProject:
          meaning: The quotas cannot be set or checked yet, because `ProjectReady` is not True.
          who: platform
          help: Look up the reason of the `ProjectReady` condition.
        QuotaClassNotFound:
          meaning: The namespace assignment names a quota class that the ControlPlane lacks. The project keeps its limits.
          who: platform
          help: Add the class to `spec.quotaClasses`, or correct `quotaClass` in the assignment.
        QuotaEndpointMissing:
          meaning: The ControlPlane has quotas for a service, but no URL for it in `spec.quotaEndpoints`.
          who: platform
          help: >-
            Run the command in the message, which takes the URL from the catalog. If a GitOps tool manages the
            ControlPlane, add the URL to its source.
          in_message: true
        QuotasRefused:
          meaning: >-
            A service rejected the listed values, usually because it does not know a key. Cinder also rejects a value
            that is below the project's usage. The other values were set.
          who: platform
          help: >-
            Remove a misspelled key from the namespace assignment, with `--quota` of the command `plane unassign`, and
            with `--for-project` if the key is in `projectQuotas`. If the usage is too high, raise the value or ask the
            team to reduce its usage. If every key is rejected, run `c5c3-orders doctor` to check the service's URL. For
            HTTP 403, check that the service's policy lets the ControlPlane's admin update quotas. The request is
            retried at least every ten minutes, and the project remains usable.
          see: how-to/quotas.md#troubleshooting
        QuotasIgnored:
          meaning: A service accepted the request, but reports other values. Nova does this if it uses unified limits.
          who: platform
          help: >-
            Remove these keys from the ControlPlane's namespace assignment. With unified limits, set the project's
            limits in Keystone instead. The project remains usable.
          see: how-to/quotas.md#troubleshooting
        QuotasError:
          meaning: >-
            The worker could not reach a service or log in to Keystone, a Kubernetes API request failed, or the order is
            paused.
          who: platform
          help: >-
            Check that the URL in the message is correct and that the service is running. The worker's NetworkPolicy
            must allow its port in the chart value `networkPolicy.openStackPorts`. The request is retried automatically,
            and the project remains usable. To retry now, run `c5c3-orders resync {order}`.
          see: how-to/quotas.md#troubleshooting

- kinds: [KeystoneUser]
  tables:
    - conditions: [UserReady]
      reasons:
        UserProvisioned:
          meaning: >-
            True: the user exists and its password is set.
        ServiceAccountCollision:
          meaning: >-
            The user name is unavailable: Keystone has a user with this name that the order did not create, another
            order has claimed the name, or the ControlPlane reserves it. This reason is also reported if an order in
            another namespace already uses the same generated object names.
          who: tenant
          help: >-
            Delete the order, and recreate it with a different `spec.userName`. If the generated names are in use,
            choose a different `metadata.name` instead.
          in_message: true
        SecretStoreNotReady: &secret-store-not-ready
          meaning: The SecretStore that connects External Secrets to OpenBao is missing, being deleted or not Ready.
          who: platform
          help: >-
            If you do not use OpenBao, disable backups with `c5c3-orders run --no-backup`, the Helm value
            `backup.enabled=false`, or `C5C3_BACKUP=false`. Otherwise, create a missing store by running `c5c3-orders
            openbao setup-eso-tenant NAMESPACE --minimal --url OPENBAO_URL --kubeconfig FILE` with the namespace from
            the message. If the ControlPlane's `spec.secretStoreRef` names another store, create that one instead. If
            the store is not Ready, check that OpenBao is unsealed. If its deletion is stuck, the message includes a
            command that removes its finalizers.
        WaitingForServiceAccounts:
          meaning: K-ORC is creating the user or setting its password.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows K-ORC's message
            for each child object. If K-ORC has reported nothing, check that its Deployment is running.
        RotationRefused:
          meaning: Keystone rejected the new password. The current password stays valid.
          who: platform
          help: >-
            The message includes Keystone's response. For a 401, fix the ControlPlane's admin credential. For a 400,
            relax the rule that rejects the generated password, such as `password_regex` under `[security_compliance]`
            in Keystone's configuration.
        ServiceAccountsFailed:
          meaning: >-
            K-ORC reported a terminal error, the password has expired, or the user was deleted, disabled or renamed in
            Keystone.
          who: platform
          help: >-
            Depending on the message, revert the change in Keystone or fix the error that K-ORC reports. Then run
            `c5c3-orders resync {order}`. For an expired password, run the commands in the message. If the user was
            deleted, the tenant must delete and recreate the order.
        ServiceAccountError: &error
          meaning: A Kubernetes API request failed, a name is invalid, or the name of a child object is already in use.
          who: platform
          help: >-
            Run `c5c3-orders doctor` to check for a missing RBAC rule or CRD. A failed request is retried automatically.
            If an admission policy denies an object in the ControlPlane's namespace, exempt that namespace. If it
            requires a label on the order's Secret, the tenant can set `spec.secret.labels`.
            If the message names an object that this order did not create, ask the tenant to use a different order name.
            Do not delete that object, because that would also delete the resource that it manages.
        ReferencedByRoleAssignments: *referenced-by-role-assignments
        ReferencedByApplicationCredentials: *referenced-by-application-credentials
    - conditions: [DeliveryReady]
      reasons:
        WaitingForServiceAccounts:
          meaning: There is no password to write to the Secret yet.
          who: platform
          help: Look up the reason of the `UserReady` condition. The Secret is written once that condition is True.
        ProjectNotFound:
          meaning: >-
            `spec.secret.projectRef` names a KeystoneProject that does not exist in this namespace.
          who: tenant
          help: Create the missing KeystoneProject, or correct `spec.secret.projectRef`.
        ControlPlaneMismatch: &control-plane-mismatch
          meaning: This order refers to an order that uses a different ControlPlane.
          who: tenant
          help: Delete the order that has the wrong `spec.controlPlaneRef`, and recreate it with the correct value.
        WaitingForProject: &waiting-for-project
          meaning: The KeystoneProject that this order refers to is not Ready yet.
          who: tenant
          help: >-
            If this persists, run `c5c3-orders list ksproj {scope}`, and look up the reason that the project reports.
        NoRoleOnProject:
          meaning: The user has no role on the project in `spec.secret.projectRef`.
          who: tenant
          help: Create a KeystoneRoleAssignment for this user and project, or remove `spec.secret.projectRef`.
          in_message: true
        ServiceAccountCollision: &prefix-taken
          meaning: >-
            An earlier namespace with the same name has left resources for an order of this name, or an order in another
            namespace already uses the object names that are generated for this order.
          who: tenant
          help: >-
            If the resources belong to your team, ask the platform team to run the `hand-over` command in the message.
            Otherwise, delete the order, and recreate it with a different `metadata.name`.
          in_message: true

- kinds: [KeystoneRoleAssignment]
  tables:
    - conditions: [AssignmentReady]
      reasons:
        RoleAssigned:
          meaning: >-
            True: the user or group has the role.
        RoleNotAllowed:
          meaning: >-
            The ControlPlane does not allow this role in this namespace. The order is frozen: nothing is created,
            rotated or repaired. If the role was already granted, it is not revoked.
          who: tenant
          help: >-
            If `spec.role` is misspelled, delete the order and create it again. Otherwise, the platform team can allow a
            role other than `admin` and `service` with `c5c3-orders plane assign {plane} {place}=ROLE,...`. That command
            replaces the list, so it must include all of the namespace's roles.
          frozen: true
        GroupNotAllowed:
          meaning: >-
            The ControlPlane does not allow this group in this namespace. The order is frozen: nothing is created,
            rotated or repaired. If the role was already granted, it is not revoked.
          who: tenant
          help: >-
            If `spec.group` is misspelled, delete the order and create it again. Otherwise, the platform team can allow
            the group with `c5c3-orders plane assign {plane} {place} --group NAME@DOMAIN`. That command replaces the
            list, so it must repeat `--group` for each group that is already allowed.
          frozen: true
        UserNotAllowed:
          meaning: >-
            The ControlPlane does not allow this user's domain in this namespace, or the user is reserved or belongs to
            an order. The order is frozen: nothing is created, rotated or repaired. If the role was already granted, it
            is not revoked.
          who: tenant
          help: >-
            For a KeystoneUser, use `spec.userRef`. If `spec.user` is misspelled, delete the order and create it again.
            Otherwise, the platform team can allow the domain with `c5c3-orders plane assign {plane} {place}
            --user-domain NAME`. That command replaces the list, so it must include each domain that is already allowed.
          frozen: true
        WaitingForAccount:
          meaning: The person's account or its domain was not found in Keystone.
          who: tenant
          help: >-
            Check the spelling of `spec.user`, and if it is wrong, delete the order and create it again. Otherwise, the
            order resumes once the account exists, and LDAP responds.
        UserNameMismatch:
          meaning: Keystone's search has returned a user or domain whose name differs by more than capitalization.
          who: tenant
          help: Delete the order. If the message names the intended account, use that exact spelling in a new order.
        WaitingForGroup:
          meaning: The group or its domain was not found in Keystone.
          who: platform
          help: >-
            Check the name with `openstack group list --domain DOMAIN`, and create the group if it is missing. The order
            then continues automatically.
        GroupNameMismatch:
          meaning: Keystone returned a group whose name is spelled differently, for example with different accents.
          who: tenant
          help: >-
            Delete the order. If the message names the intended group, ask the platform team to allow that exact
            spelling, and use it in a new order.
          in_message: true
        DuplicateRoleAssignment:
          meaning: >-
            Another order requests the same role for the same user or group and project, possibly through different
            references.
          who: tenant
          help: >-
            The message names the other order if it is in your namespace. If one is a renamed copy, such as a Kustomize
            overlay, recreate it and any copied application credential with corrected references. If this order is
            redundant, delete it. Deleting only the other order does not remove the access, because a remaining
            duplicate grants the role again.
          in_message: true
        RoleAssignmentCollision:
          meaning: >-
            The group already has the role on the existing project, but the role was not granted by an order. This
            reason is also reported if an order in another namespace already uses the same generated object names.
          who: tenant
          help: >-
            Delete the order, which leaves the role in place. To have the order manage the role instead, ask an
            administrator to remove the role with `openstack role remove`. The order then grants it again. If the
            generated names are in use, choose a different `metadata.name` instead.
          in_message: true
        ProjectNotAllowed:
          meaning: >-
            The ControlPlane does not allow this namespace to use the existing project. The order is frozen: nothing is
            created, rotated or repaired. If the role was already granted, it is not revoked.
          who: platform
          help: >-
            If the namespace should be allowed to use the project, run `c5c3-orders plane assign {plane} {place}
            --project NAME`.
          frozen: true
        WaitingForServiceAccounts:
          meaning: K-ORC has not found or granted the role yet.
          who: platform
          help: >-
            If this persists, compare `spec.role` with the output of `openstack role list`. If the role is missing,
            create it or ask the tenant to request an existing role.
        RoleAssignmentFailed:
          meaning: K-ORC reported a terminal error while granting the role.
          who: platform
          help: Fix the K-ORC error shown in the message. The tenant must then delete and recreate the order.
        RoleAssignmentError:
          meaning: >-
            K-ORC's RoleAssignment or Group CRD is not installed, a name is invalid, an immutable field was edited,
            or a Kubernetes API request failed.
          who: platform
          help: >-
            Run `c5c3-orders doctor` to check for a missing CRD or RBAC rule. Role assignments require a K-ORC version
            newer than 2.6.0. If the message reports a problem with a name, the tenant must use a different name. If it
            names a value to restore, the tenant must restore that value.
        ReferencedByApplicationCredentials:
          meaning: >-
            The deletion is blocked because KeystoneApplicationCredentials still need this role. Either it is the user's
            last role on the project, or the deletion of those credentials started less than ten minutes ago.
          who: tenant
          help: >-
            Unless the listed orders are already being deleted, delete them or request another role for the same user
            and project. If the deletion was a mistake, you can undo it instead.
          see: how-to/deletions.md#undo-a-blocked-deletion

- kinds: [KeystoneApplicationCredential]
  tables:
    - conditions: [CredentialReady]
      reasons:
        CredentialMinted:
          meaning: >-
            True: the application credential exists in Keystone.
        NoRoleOnProject:
          meaning: The user has no role on the project.
          who: tenant
          help: >-
            Create a KeystoneRoleAssignment for this user and project. If one already exists, `c5c3-orders list ksrole
            {scope}` shows why it is not Ready.
        RoleNotAllowed:
          meaning: >-
            The ControlPlane no longer allows one of the user's roles on the project, and a new credential would inherit
            that role.
          who: tenant
          help: Delete the KeystoneRoleAssignment named in the message.
          in_message: true
        CredentialCollision: *prefix-taken
        KeystoneNotPublished: &keystone-not-published
          meaning: >-
            The order and Keystone are on different clusters, and the ControlPlane has no public Keystone endpoint.
          who: platform
          help: Set `spec.services.keystone.publicEndpoint` on the ControlPlane.
        WaitingForCABundle: &waiting-for-cabundle
          meaning: >-
            The CA certificate Secret that the ControlPlane refers to does not exist or is missing the required key.
          who: platform
          help: Create the Secret and key named in the message.
        WaitingForCredential:
          meaning: K-ORC is creating the application credential.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows K-ORC's message
            for each child object. If K-ORC has reported nothing, check that its Deployment is running.
        CredentialFailed:
          meaning: >-
            Keystone rejected the user's authentication attempt or the new credential, a role or service type in the
            spec cannot be used, or a replaced credential could not be revoked within three minutes.
          who: tenant
          help: >-
            If the message mentions `spec.roles` or `spec.accessRules`, follow its instructions; the order then
            continues automatically. If Keystone rejects the user's password, rotate it: `c5c3-orders rotate ksuser/NAME
            {scope}`. If Keystone rejects the new credential for another reason, correct the affected field and increase
            `spec.credentialGeneration`. If the user is disabled or a revocation is stuck, ask the platform team.
        CredentialError:
          meaning: An immutable field was edited, or a Kubernetes API request failed.
          who: platform
          help: >-
            If the message names a value to restore, the tenant must restore that value. Otherwise, run
            `c5c3-orders doctor` to check for a missing CRD or RBAC rule.
    - conditions: [DeliveryReady]
      reasons:
        WaitingForCredential:
          meaning: There is no credential to write to the Secret yet.
          who: platform
          help: >-
            Look up the reason of the `CredentialReady` condition. The Secret is written once that condition is True.
        CredentialCollision: *prefix-taken

# References of KeystoneRoleAssignment and KeystoneApplicationCredential
- kinds: [KeystoneRoleAssignment, KeystoneApplicationCredential]
  tables:
    - conditions: [AssignmentReady, CredentialReady]
      reasons:
        UserNotFound:
          meaning: >-
            `spec.userRef` names a KeystoneUser that does not exist in this namespace.
          who: tenant
          help: >-
            Create the missing KeystoneUser. If `spec.userRef` is misspelled, delete and recreate this order instead,
            because the field is immutable.
        ProjectNotFound:
          meaning: >-
            `spec.projectRef` names a KeystoneProject that does not exist in this namespace.
          who: tenant
          help: >-
            Create the missing KeystoneProject. If `spec.projectRef` is misspelled, delete and recreate this order
            instead, because the field is immutable.
        ControlPlaneMismatch: *control-plane-mismatch
        WaitingForUser:
          meaning: The KeystoneUser that this order refers to is not ready yet, or its password is being rotated.
          who: tenant
          help: >-
            If this persists, run `c5c3-orders list ksuser {scope}`, and look up the reason that the KeystoneUser
            reports.
        WaitingForProject: *waiting-for-project

# Delivery of KeystoneUser and KeystoneApplicationCredential
- kinds: [KeystoneUser, KeystoneApplicationCredential]
  tables:
    - conditions: [DeliveryReady]
      reasons:
        Delivered: &delivered
          meaning: >-
            True: the Secret contains the current credential.
        KeystoneNotPublished: *keystone-not-published
        BackupNotSynced: &backup-not-synced
          meaning: >-
            The credential has not been backed up to OpenBao yet. The Secret keeps the previous credential, unless that
            credential has leaked or is about to expire.
          who: platform
          help: >-
            Run `c5c3-orders doctor` to check the SecretStore and OpenBao, and check the events of the PushSecret named
            in the message, and the External Secrets log. If they show a 403 error, run `c5c3-orders openbao
            setup-policies --minimal --url OPENBAO_URL --ca FILE --cert FILE --key FILE --token-file FILE`.
          see: how-to/openbao.md#2-set-up-openbao
        DeliveryRefused: &delivery-refused
          meaning: >-
            The order's Secret cannot be written because an existing Secret is immutable, was not created by this order,
            or belongs to another order with the same name. This reason is also reported if the order requests a
            `cloud.conf` and a name in it contains a carriage return, which that format does not support.
          who: tenant
          help: >-
            If the Secret belongs to another order, delete this order and recreate it with a different name. Otherwise,
            delete the Secret if nothing needs it, and the operator creates a new one. If the message reports a carriage
            return, remove `CloudConf` from `spec.secret.formats`.
          in_message: true
        SecretInUse: &secret-in-use
          meaning: >-
            The deletion is blocked for up to ten minutes because K-ORC objects still authenticate with the order's
            Secret.
          who: tenant
          help: >-
            Delete the K-ORC objects whose `cloudCredentialsRef` refers to the Secret. Do this now, because K-ORC cannot
            delete their OpenStack resources once the credential is revoked.
          in_message: true
        DeliveryError: *error

- kinds: [KeystoneService]
  tables:
    - conditions: [CatalogReady, AccountReady]
      reasons:
        NamespaceNotAllowed:
          meaning: >-
            The ControlPlane does not allow KeystoneServices from this namespace. The order is frozen: nothing is
            created, rotated or repaired.
          who: platform
          help: >-
            A namespace that may order KeystoneServices can get any role, including `admin`. If you trust the namespace
            with that access, run `c5c3-orders plane assign {plane} --allow-services {namespace}`.
          see: security.md#consent-for-services
          frozen: true
    - conditions: [CatalogReady]
      reasons:
        CatalogRegistered: &catalog-registered
          meaning: >-
            True: the service and its endpoints are registered in the catalog.
        CatalogNotDeclared:
          meaning: >-
            True: the order has no `spec.catalog`.
        ServiceCollision:
          meaning: >-
            The catalog has a service with this type and name that the order did not create, or an endpoint that
            conflicts with a requested endpoint. This reason is also reported if an order in another namespace already
            uses the same generated object names.
          who: tenant
          help: >-
            To adopt the existing service, set `spec.catalog.adopt` to true; deleting the order then deletes the
            service. Otherwise, recreate the order with a different `spec.catalog.serviceName`. For an endpoint
            conflict, use a different URL, or ask a Keystone administrator to delete the existing endpoint. If the
            generated names are in use, choose a different `metadata.name` instead.
          in_message: true
        WaitingForCatalog: &waiting-for-catalog
          meaning: K-ORC is creating or removing the service or an endpoint.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows K-ORC's message
            for each child object. If K-ORC has reported nothing, check that its Deployment is running.
        RegisteredLimitsNotServed:
          meaning: The order sets `spec.catalog.registeredLimits`, which c5c3-orders does not support.
          who: tenant
          help: >-
            Remove `spec.catalog.registeredLimits`. If your service enforces limits, ask a Keystone administrator to
            register them with `openstack registered limit create`. Deleting the order does not delete these limits, so
            ask the administrator to delete them first.
          in_message: true
        CatalogFailed: &catalog-failed
          meaning: >-
            K-ORC reported a terminal error, or the service or an endpoint was deleted, disabled or moved to another
            region in Keystone.
          who: platform
          help: >-
            If the message includes an `openstack` command, run it as a Keystone administrator. If K-ORC reported a
            terminal error, fix its cause. Then run `c5c3-orders resync {order}`. If the problem persists, the tenant
            must remove the endpoint from the order (or all of `spec.catalog` from a KeystoneService), wait until the
            order is Ready, and add it back. An order without `spec.account` can be deleted and recreated instead.
            Removing `spec.catalog` or deleting the order deletes the service, even if it was adopted.
        CatalogError: *error
    - conditions: [AccountReady]
      reasons:
        AccountProvisioned:
          meaning: >-
            True: the roles are assigned, and the Secret contains the credential.
        AccountNotDeclared:
          meaning: >-
            True: the order has no `spec.account`.
        ServiceAccountCollision:
          meaning: >-
            The user name or project name is already in use in Keystone, or the ControlPlane reserves it. This reason is
            also reported if an order in another namespace already uses the same generated object names.
          who: tenant
          help: >-
            Delete the order, and recreate it with different names. To adopt an existing user instead, set
            `spec.account.adopt` to true. To use an existing project, create the order with
            `spec.account.project.create` set to false. If the generated names are in use, choose a different
            `metadata.name` instead.
          in_message: true
        SecretStoreNotReady:
          <<: *secret-store-not-ready
          help: >-
            A KeystoneService account always requires OpenBao, because its Secret is synced from there. Create a missing
            store by running `c5c3-orders openbao setup-eso-tenant {namespace} --minimal --url OPENBAO_URL --kubeconfig
            FILE`, unless the ControlPlane's `spec.secretStoreRef` names another store. If the store is not Ready, check
            that OpenBao is unsealed. If its deletion is stuck, the message includes a command that removes its
            finalizers.
          see: how-to/openbao.md
        WaitingForServiceAccounts:
          meaning: The project, the user, a role or the Secret is not ready yet.
          who: platform
          help: >-
            If this persists, `c5c3-orders explain {order}` shows which child object is waiting, and why. If it is a
            role, run `openstack role list` to check that the role exists in Keystone.
        ServiceAccountsFailed:
          meaning: K-ORC reported a terminal error, or the user or project was deleted, disabled or renamed in Keystone.
          who: platform
          help: >-
            Depending on the message, revert the change in Keystone or fix the error that K-ORC reports. Then run
            `c5c3-orders rotate {order}`. If the problem persists, the tenant must replace the account: remove
            `spec.account` and `spec.secret`, wait for `AccountNotDeclared`, and add them back. If the order has no
            catalog entry, delete and recreate the order instead. Either way, this deletes the user, and also the
            project if the order created it.
        SecretInUse: *secret-in-use
        ServiceAccountError: *error

- kinds: [MariaDBDatabase]
  tables:
    - conditions: [DatabaseReady, DeliveryReady]
      reasons:
        DynamicCredentialsUnavailable:
          meaning: The ControlPlane does not provide database credentials. The message explains why.
          who: tenant
          help: >-
            If the order was Ready before, keep it, and ask your platform team to repair the ControlPlane. Otherwise,
            ask them which ControlPlane offers databases, delete this order, and recreate it with that ControlPlane in
            `spec.controlPlaneRef`.
        WaitingForDBCredentials:
          meaning: OpenBao has not been set up for the ControlPlane's MariaDB yet.
          who: platform
          help: >-
            Run `c5c3-orders openbao setup-database-tenant {plane_namespace} NAME --minimal --kubeconfig FILE --url
            OPENBAO_URL --ca FILE --cert FILE --key FILE --token-file FILE`, where NAME is the ControlPlane's name.
            Include any `--address` and `--server-address` options that you used before. If the ControlPlane has no
            `DBCredentialsReady` condition at all, add its namespace to `c5c3-orders run --serve`, the Helm value
            `planes.serve`, or `C5C3_SERVE_PLANES`.
          see: how-to/databases-and-vhosts.md#2-connect-openbao-to-the-mariadb
          in_message: true
        TargetClusterUnavailable:
          meaning: >-
            The target cluster that hosts the ControlPlane's Keystone and MariaDB is not registered or is unavailable.
          who: platform
          help: >-
            Run `c5c3-orders doctor` to test the connection to each cluster, and correct the failing cluster's Secret in
            the `c5c3-clusters` namespace.
        WaitingForCredentials:
          meaning: >-
            There is no database credential to deliver yet. The schema is not ready, External Secrets has not fetched a
            credential from OpenBao, or `rotate --now` is revoking the previous credentials.
          who: platform
          help: >-
            Read the reason and message of `DatabaseReady` first. If the message names an ExternalSecret, check the
            External Secrets log and the object's events: `kubectl -n {plane_namespace} describe externalsecret NAME`
    - conditions: [DatabaseReady]
      reasons:
        DatabaseProvisioned:
          meaning: >-
            True: the schema exists, and OpenBao issues its credentials.
        ClusterNotReady:
          meaning: The ControlPlane's MariaDB is missing or not Ready.
          who: platform
          help: >-
            Check the conditions and events of the MariaDB resource: `kubectl -n {plane_namespace} describe mariadb`
        DatabaseNameInvalid:
          meaning: >-
            The schema name contains characters other than letters, digits and `_`, or is longer than 64 characters.
            Each `_` counts as two characters.
          who: tenant
          help: Delete the order, and recreate it with a valid `spec.databaseName`.
          in_message: true
        DatabaseNameReserved:
          meaning: The name is reserved for a MariaDB system schema.
          who: tenant
          help: Delete the order, and recreate it with a different `spec.databaseName`.
          in_message: true
        DatabaseCollision:
          meaning: >-
            The schema already exists or its name is reserved for another owner, so this order cannot use it. The
            worker's log shows the owner. The name of a dropped schema stays reserved if a MariaDB server has not
            confirmed the deletion. This reason is also reported if an order in another namespace already uses the same
            generated object names.
          who: tenant
          help: >-
            Delete the order, and recreate it with a different `spec.databaseName`. If the schema is yours, send the
            message to the platform team. The message explains how to transfer the schema to this order. If the
            generated names are in use, choose a different `metadata.name` instead.
          in_message: true
        WaitingForClientCertificate:
          meaning: cert-manager has not issued the ControlPlane's client certificate for OpenBao yet.
          who: platform
          help: >-
            Check the conditions and events of the Certificate: `kubectl -n {plane_namespace} describe certificate
            order-db-openbao-client`
        OpenBaoError:
          meaning: >-
            A request to OpenBao failed because of an error in either OpenBao or MariaDB. The message shows which one.
          who: platform
          help: >-
            If the message reports a MariaDB failure, check the MariaDB pods, their Service and any proxy in front of
            them. Otherwise, run `bao status` to see whether OpenBao is sealed or down. If the message includes a
            `c5c3-orders openbao` command, run it. Then run `c5c3-orders resync {order}`.
        CredentialRefreshOverdue:
          meaning: >-
            The database credential should be rotated daily, but is more than 26 hours old. It expires 48 hours after it
            was issued.
          who: platform
          help: >-
            Check that External Secrets is running, and check its log and the events of the ExternalSecret named in the
            message. Then run `c5c3-orders rotate {order}`.
        WaitingForDatabase:
          meaning: mariadb-operator has not reported the schema as Ready yet.
          who: platform
          help: >-
            If this persists, `c5c3-orders explain {order}` shows mariadb-operator's message for the Database object. If
            mariadb-operator has reported nothing, check that its Deployment is running.
    - conditions: [DeliveryReady]
      reasons:
        Delivered: *delivered
        DatabaseNotPublished:
          meaning: >-
            The order and MariaDB are on different clusters, and the ControlPlane has no valid published database
            endpoint.
          who: platform
          help: >-
            Set `spec.infrastructure.publishedDatabaseEndpoint` on the ControlPlane to a `HOST:PORT` that is reachable
            from the order's cluster.
          in_message: true
        WaitingForCABundle: *waiting-for-cabundle
        DeliveryRefused: *delivery-refused
        DeliveryError: *error
        DatabaseCollision: *prefix-taken

- kinds: [KeystoneCatalogEntry]
  tables:
    - conditions: [CatalogReady]
      reasons:
        CatalogRegistered: *catalog-registered
        CatalogNotAllowed:
          meaning: >-
            The ControlPlane does not allow catalog entries from this namespace. The order is frozen: nothing is
            created, rotated or repaired.
          who: platform
          help: >-
            If the namespace should be allowed to create catalog entries, run `c5c3-orders plane assign {plane} {place}
            --catalog-entries`.
          frozen: true
        ServiceCollision:
          meaning: >-
            The service name or type is already in use or reserved, or the service has an endpoint with the same
            interface and URL that the order did not create. This reason is also reported if an order in another
            namespace already uses the same generated object names.
          who: tenant
          help: >-
            Delete the order, and recreate it with a different `spec.serviceName` or `spec.serviceType`. For an endpoint
            conflict, use a different URL. If the generated names are in use, choose a different `metadata.name`
            instead.
          in_message: true
        WaitingForCatalog: *waiting-for-catalog
        CatalogFailed: *catalog-failed
        CatalogError: *error

- kinds: [RabbitMQVhost]
  tables:
    - conditions: [VhostReady, DeliveryReady]
      reasons:
        MessagingNotDeclared:
          meaning: The ControlPlane has no message broker configured.
          who: platform
          help: >-
            Set `spec.infrastructure.messaging.clusterRef` on the ControlPlane to a RabbitmqCluster. A ControlPlane with
            an external Keystone cannot have that field, so offer vhosts on a second ControlPlane in that case. The
            tenant must then delete the order and recreate it with the second ControlPlane.
        MessagingNotManaged:
          meaning: >-
            The ControlPlane uses a broker that is not a RabbitmqCluster, so the worker has no admin credential for it.
          who: platform
          help: Create the vhost and its user manually in the broker, and ask the tenant to delete the order.
        MessagingNotSupported:
          meaning: >-
            The broker requires client certificates, does not accept password authentication, or stores its default user
            in Vault.
          who: platform
          help: >-
            Change the RabbitmqCluster setting named in the message, so that the broker accepts passwords and stores its
            default user in a Secret.
          see: how-to/databases-and-vhosts.md#the-rabbitmqcluster
          in_message: true
        WaitingForMessagingCredentials:
          meaning: The RabbitmqCluster, its default user Secret, or its TLS Secret is missing.
          who: platform
          help: >-
            Run `kubectl -n {plane_namespace} describe rabbitmqcluster`. Create the object named in the message, or
            check that the RabbitMQ Cluster Operator is running.
        WaitingForMessaging:
          meaning: The broker is unreachable, or its certificate cannot be verified.
          who: platform
          help: >-
            Check that the broker's pods are ready, and that the Helm value `networkPolicy.rabbitMQPorts` includes its
            ports. For a certificate error, the message names the Secret that must contain the CA certificate.
    - conditions: [VhostReady]
      reasons:
        VhostProvisioned:
          meaning: >-
            True: the RabbitMQ user can connect to the vhost.
        SecretStoreNotReady: *secret-store-not-ready
        TopologyOperatorNotInstalled:
          meaning: The CRDs of the RabbitMQ Messaging Topology Operator are not installed on the management cluster.
          who: platform
          help: Install the RabbitMQ Messaging Topology Operator, 1.20 or newer.
          in_message: true
        VhostCollision:
          meaning: >-
            The broker already has a vhost with this name that belongs to another order, or was not created by an order.
            This reason is also reported if an order in another namespace already uses the same generated object names.
          who: tenant
          help: >-
            Delete the order, and recreate it with a different name. If the vhost is yours and no order created it, send
            the message to the RabbitMQ administrator. It includes the `rabbitmqctl` command that transfers the vhost to
            this order.
          in_message: true
        WaitingForVhost:
          meaning: The topology operator is creating the vhost.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows the topology
            operator's message for each child object. If there is no message, check that the topology operator's
            Deployment is running. If the broker has lost a node, restart the topology operator, because it may still be
            waiting for that node to respond.
        WaitingForUser:
          meaning: The topology operator is creating the RabbitMQ user, or changing its management access.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows the topology
            operator's message for each child object. If there is no message, check that the topology operator's
            Deployment is running. If the broker has lost a node, restart the topology operator, because it may still be
            waiting for that node to respond.
        LoginRefused:
          meaning: >-
            The broker rejected the RabbitMQ user, or the user's permissions were reduced. c5c3-orders has asked the
            topology operator to restore the user and its permissions.
          who: platform
          help: >-
            This normally resolves within seconds. If it persists, `c5c3-orders explain {order}` shows the topology
            operator's message for each child object. If there is no message, check that the topology operator's
            Deployment is running. If the broker has lost a node, restart the topology operator, because it may still be
            waiting for that node to respond.
        VhostFailed:
          meaning: The broker rejected a request from the topology operator.
          who: platform
          help: >-
            The message includes the broker's response, and the broker's log has the details. Fix the cause, such as a
            limit on the number of vhosts, and run `c5c3-orders resync {order}`.
        VhostError:
          <<: *error
          meaning: >-
            A Kubernetes API request failed, a name is invalid, or the name of a child object is already in use. If the
            topology operator's webhook has denied a User whose Secret it has not cached yet, the retry succeeds.
    - conditions: [DeliveryReady]
      reasons:
        Delivered: *delivered
        WaitingForPassword:
          meaning: There is no RabbitMQ credential to write to the Secret yet.
          who: platform
          help: Look up the reason of the `VhostReady` condition. The Secret is written once that condition is True.
        MessagingCertificateMismatch:
          meaning: >-
            The broker's certificate is not valid for the hostname that would be written to the Secret, so clients would
            reject the certificate.
          who: platform
          help: Reissue the certificate, and include the hostname from the message in its DNS names.
          in_message: true
        MessagingNotPublished:
          meaning: >-
            The order and the broker are on different clusters, and the ControlPlane has no valid published messaging
            endpoint.
          who: platform
          help: >-
            Set `spec.infrastructure.publishedMessagingEndpoint` on the ControlPlane to a `HOST:PORT` that is reachable
            from the order's cluster.
          in_message: true
        BackupNotSynced: *backup-not-synced
        DeliveryRefused: *delivery-refused
        DeliveryError: *error
        VhostCollision: *prefix-taken

- kinds: [CredentialRotation]
  tables:
    - conditions: [Ready]
      reasons:
        RotationTriggered:
          meaning: >-
            True: the credential has been replaced.
        NoRotationNeeded:
          meaning: >-
            True: no rotation was requested with `spec.reMint`, or the requested rotation is already complete.
        BootstrapComplete:
          meaning: >-
            True: the credential exists.
        WaitingForRotation:
          meaning: The new credential is not in use yet.
          who: platform
          help: >-
            If this persists, run `c5c3-orders explain` for the KeystoneService. For the target
            `adminApplicationCredential`, check that CobaltCore is running, because it performs that rotation.
        WaitingForBootstrap:
          meaning: The credential does not exist yet.
          who: platform
          help: >-
            If this persists, run `c5c3-orders explain` for the KeystoneService or ControlPlane that the credential
            belongs to.
        UnsupportedTarget:
          meaning: >-
            `spec.target` has an unknown value.
          who: tenant
          help: Set `spec.target` to one of the values listed by `kubectl explain credentialrotation.spec.target`.
        NoControlPlane:
          meaning: The CredentialRotation targets the admin credential, but its namespace has no ControlPlane.
          who: tenant
          help: Delete the CredentialRotation, and recreate it in the ControlPlane's namespace.
          in_message: true
        AmbiguousControlPlane:
          meaning: >-
            The namespace has more than one ControlPlane, so the operator cannot determine which credential to rotate.
          who: platform
          help: >-
            Delete the CredentialRotation, and rotate the credential with CobaltCore. Do not move a ControlPlane that
            has orders to another namespace, because their references to it are immutable.
        ControlPlaneListError:
          meaning: The worker could not list the ControlPlanes.
          who: platform
          help: >-
            The worker is probably missing an RBAC rule. Run `c5c3-orders doctor` to identify it. Add `rbac.create:
            true` to your Helm values and upgrade the chart. Without Helm, rerun `c5c3-orders install` with your
            original options.
        WaitingForApplicationCredential:
          meaning: The ControlPlane has no usable admin application credential.
          who: platform
          help: >-
            Run `c5c3-orders explain` for the ControlPlane. A ControlPlane managed by c5c3-orders never has an admin
            application credential that can be rotated by a CredentialRotation. In that case, delete the
            CredentialRotation, and use `c5c3-orders plane update` with `--credential`.
        MissingKeystoneService:
          meaning: >-
            `spec.keystoneService` is missing.
          who: tenant
          help: >-
            Delete the CredentialRotation, and recreate it with `spec.keystoneService` set to the name of a
            KeystoneService.
          in_message: true
        KeystoneServiceNotFound:
          meaning: The KeystoneService does not exist in this namespace.
          who: tenant
          help: >-
            Compare `spec.keystoneService` with the output of `c5c3-orders list kssvc {scope}`, and correct it.
        NoAccountDeclared:
          meaning: The KeystoneService has no `spec.account`, so there is no password to rotate.
          who: tenant
          help: Delete the CredentialRotation, or add `spec.account` to the KeystoneService.
        ControlPlaneInvalid: *control-plane-invalid
        ControlPlaneNotFound:
          meaning: The KeystoneService's ControlPlane does not exist.
          who: tenant
          help: >-
            Follow the advice for the KeystoneService in `spec.keystoneService`, which reports the same reason. The
            rotation continues once the ControlPlane exists.
        NamespaceNotAllowed:
          meaning: The ControlPlane does not allow KeystoneServices from this namespace.
          who: platform
          help: >-
            Follow the advice for the KeystoneService in `spec.keystoneService`, which reports the same reason. The
            rotation continues once the ControlPlane allows the namespace.
        ForeignServiceAccount:
          meaning: The K-ORC User with the account's name is not owned by this KeystoneService.
          who: platform
          help: >-
            Run `c5c3-orders explain` for the KeystoneService, and look up the reason of its `AccountReady` condition.
        WaitingForServiceAccount:
          meaning: The account has no credential yet.
          who: platform
          help: >-
            If this persists, run `c5c3-orders explain` for the KeystoneService, and look up the reason of its
            `AccountReady` condition.
        WaitingForAdminCredential: *waiting-for-admin-credential
        RotationError:
          meaning: A Kubernetes API request failed.
          who: platform
          help: Run `c5c3-orders doctor` to check for a missing RBAC rule or CRD. The request is retried automatically.

- kinds: [ControlPlane]
  tables:
    - conditions: [AdminCredentialReady, DBCredentialsReady]
      reasons:
        ControlPlaneInvalid: *control-plane-invalid
    - conditions: [Ready]
      reasons:
        NotReported:
          meaning: No controller has reported a status for this ControlPlane yet, so its condition is Unknown.
          who: platform
          help: >-
            If this persists, add the ControlPlane's namespace to `c5c3-orders run --serve`, the Helm value
            `planes.serve`, or `C5C3_SERVE_PLANES`.
    - conditions: [AdminCredentialReady]
      reasons:
        AdminCredentialReady:
          meaning: >-
            True: K-ORC can authenticate as an administrator.
        WaitingForCloudsYaml:
          meaning: >-
            The Secret with the admin credential or the CA certificate does not exist or is missing the required key.
          who: platform
          help: >-
            If the admin credential is missing, run `c5c3-orders plane update {plane} --credential`, which reads it from
            your `clouds.yaml` or `OS_*` variables. If the CA certificate is missing, run `c5c3-orders plane update
            {plane} --cacert FILE`.
        CloudsYamlError:
          meaning: >-
            An admin credential Secret was not created for this ControlPlane, is being deleted, or does not match the
            ControlPlane's spec.
          who: platform
          help: >-
            Correct the field or run the command given in the message. `c5c3-orders plane update {plane} --credential`
            stores your own credential as the admin credential, with the ControlPlane's URL, region and interface.
        WaitingForKORC:
          meaning: >-
            K-ORC has not tested the admin credential yet, or the ControlPlane's domain does not exist in Keystone.
          who: platform
          help: >-
            If this persists, check that K-ORC's Deployment is running, and compare
            `spec.korc.adminCredential.domainName` with the output of `openstack domain list`.
        AuthenticationFailed:
          meaning: >-
            Keystone rejected the admin credential. An application credential is retried automatically. A password is
            not, because repeated failures could lock the admin account.
          who: platform
          help: >-
            If the credential has changed, run `c5c3-orders plane update {plane} --credential`, which reads the new one
            from your `clouds.yaml` or `OS_*` variables. If the Secret is correct and Keystone accepts the credential
            again, run `c5c3-orders resync {order}`. If Keystone disabled the user for inactivity, set the user option
            `ignore_user_inactivity` and re-enable the user.
          see: how-to/planes.md#change-the-admin-credential
        CredentialDrift:
          meaning: Keystone accepts the admin credential, but the credential does not have the `admin` role.
          who: platform
          help: >-
            Grant the user the `admin` role on its project. If you use an application credential, its roles cannot be
            changed, so create a new one, add it to your `clouds.yaml`, and run `c5c3-orders plane update {plane}
            --credential --os-cloud NAME`.
        EndpointUnreachable:
          meaning: >-
            K-ORC has not received a valid response from Keystone for a minute. The check is retried automatically.
          who: platform
          help: >-
            Check that `spec.services.keystone.external.authURL` is correct, and that K-ORC's pod can resolve and reach
            it. If Keystone has moved, run `c5c3-orders plane update {plane} --auth-url URL`. If the message shows a 404
            error, check the gateway in front of Keystone, and whether the admin application credential or one of its
            roles was deleted.
        TLSVerificationFailed:
          meaning: K-ORC does not trust Keystone's certificate.
          who: platform
          help: >-
            Run `c5c3-orders plane update {plane} --cacert FILE` with all CA certificates needed to verify Keystone.
            Then restart K-ORC, because it caches the previous certificates.
        CatalogEndpointMismatch: &catalog-endpoint-mismatch
          meaning: Keystone's catalog has no identity endpoint that matches the ControlPlane's interface and region.
          who: platform
          help: >-
            Compare `spec.services.keystone.external.endpointType` and `spec.region` of the ControlPlane with the output
            of `openstack endpoint list --service identity`. Correct the interface, or add the endpoint to the catalog.
        DomainMismatch:
          meaning: >-
            `spec.korc.adminCredential.domainName` was changed, but the orders' resources are in the previous domain.
          who: platform
          help: >-
            Revert `spec.korc.adminCredential.domainName`. To move to another domain, you must delete all orders that
            use the ControlPlane, including their users and projects, and then delete the object named in the message.
          in_message: true
        KeystoneMismatch:
          meaning: The ControlPlane points to a different Keystone than the one that has the orders' resources.
          who: platform
          help: >-
            Revert the ControlPlane's `authURL` and Secret. The command in the message accepts the new Keystone instead.
            Run it only if the new Keystone has the orders' resources (for example, only the `admin` role was
            recreated), or if the previous Keystone is lost. The command neither recreates resources nor revokes
            credentials in the previous Keystone.
          see: how-to/planes.md#move-a-controlplane-to-another-keystone
          in_message: true
        DuplicateControlPlane:
          meaning: The namespace already has an older ControlPlane with a Keystone. Only one is supported per namespace.
          who: platform
          help: Create this ControlPlane in a separate namespace, and delete it from this one.
          in_message: true
        ReferenceOperatorRunning:
          meaning: CobaltCore is running and manages all ControlPlanes.
          who: platform
          help: >-
            To let CobaltCore manage the ControlPlanes, remove the `--serve` option of `c5c3-orders run`, the Helm value
            `planes.serve`, or `C5C3_SERVE_PLANES`. To replace CobaltCore, follow the migration guide, because stopping
            CobaltCore also stops the reconciliation of its ControlPlanes.
          see: cobaltcore.md#migrate-the-orders
          in_message: true
    - conditions: [DBCredentialsReady]
      reasons:
        DatabaseOnboarded:
          meaning: >-
            True: OpenBao has connected to MariaDB. Any later failures are reported on the orders.
        NoDatabaseCredentials:
          meaning: >-
            True: the ControlPlane does not offer databases, so no database setup is needed.
        MariaDBNotFound:
          meaning: The MariaDB resource that the ControlPlane refers to does not exist in the ControlPlane's namespace.
          who: platform
          help: Create the MariaDB resource, or correct `spec.infrastructure.database.clusterRef`.
        WaitingForSecretStore:
          meaning: The SecretStore that provides OpenBao's address is missing.
          who: platform
          help: >-
            Set the Helm value `planes.openBaoURL` or the variable `C5C3_PLANES_OPENBAO_URL`, or run `c5c3-orders
            openbao setup-eso-tenant {namespace} --minimal --url OPENBAO_URL --kubeconfig FILE`. If
            `spec.secretStoreRef` names another store, create that one instead.
        WaitingForClientCertificate:
          meaning: cert-manager has not issued the client certificate for OpenBao yet.
          who: platform
          help: Check that the ClusterIssuer `openbao-ca-issuer` exists and is Ready.
        WaitingForOnboarding:
          meaning: OpenBao is unavailable, or has not been set up to connect to MariaDB.
          who: platform
          help: >-
            Check that OpenBao is unsealed. If it is, run `c5c3-orders openbao setup-database-tenant {namespace} NAME
            --minimal --kubeconfig FILE --url OPENBAO_URL --ca FILE --cert FILE --key FILE --token-file FILE`, where
            NAME is the ControlPlane's name. Include any `--address` and `--server-address` options that you used
            before. Then run `c5c3-orders resync {order}`.
          see: how-to/databases-and-vhosts.md#2-connect-openbao-to-the-mariadb
        DatabaseCheckError:
          meaning: The ControlPlane's name is too long for a label value, or the database check failed with an error.
          who: platform
          help: >-
            If the name is too long, create the ControlPlane with a name of at most 63 characters. Otherwise, see the
            error in the message.
        DuplicateControlPlane:
          meaning: The namespace already has an older ControlPlane with a database.
          who: platform
          help: Move this ControlPlane and its MariaDB to a separate namespace.
        ReferenceOperatorRunning:
          meaning: CobaltCore is running and manages all ControlPlanes.
          who: platform
          help: >-
            To let CobaltCore manage the ControlPlanes, remove the `--serve` option of `c5c3-orders run`, the Helm value
            `planes.serve`, or `C5C3_SERVE_PLANES`. To replace CobaltCore, follow the migration guide, because stopping
            CobaltCore also stops the reconciliation of its ControlPlanes.
          see: cobaltcore.md#migrate-the-orders

# On an External plane
- tables:
    - conditions: [ProjectReady, UserReady, AssignmentReady, CredentialReady, CatalogReady, AccountReady]
      reasons:
        AuthenticationFailed:
          meaning: Keystone rejected the ControlPlane's admin credential.
          who: platform
          help: >-
            Run `c5c3-orders plane update {plane} --credential`, which reads a working admin credential from your
            `clouds.yaml` or `OS_*` variables, and changes nothing else.
        CredentialDrift:
          meaning: The ControlPlane's admin application credential lacks a permission that the request requires.
          who: platform
          help: >-
            Create a new application credential with the role `admin` and without access rules, add it to your
            `clouds.yaml`, and run `c5c3-orders plane update {plane} --credential --os-cloud NAME`.
        EndpointUnreachable:
          meaning: Keystone is unreachable at the configured URL.
          who: platform
          help: >-
            Check that the ControlPlane's `spec.services.keystone.external.authURL` is correct, and that K-ORC's pod can
            resolve and reach it.
        TLSVerificationFailed:
          meaning: K-ORC does not trust Keystone's certificate.
          who: platform
          help: >-
            Run `c5c3-orders plane update {plane} --cacert FILE` with all CA certificates needed to verify Keystone.
            Then restart K-ORC, because it caches the previous certificates.
        CatalogEndpointMismatch: *catalog-endpoint-mismatch
