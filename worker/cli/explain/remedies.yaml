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
            True: everything that was ordered exists.
        NotAllReady:
          meaning: Another condition is False, a step has failed, or a deletion is waiting. The message has the cause.
          help: >-
            Look up the reason of the first other condition that is False. `c5c3-orders explain {order}` shows them all.
        Paused:
          meaning: The order or its plane has the annotation `c5c3.io/paused`, so nothing is written.
          who: tenant
          help: >-
            Run `c5c3-orders unpause {order}`. If the message names the plane or another order, unpause that instead;
            only the platform team can unpause a plane.
    - conditions: []
      reasons:
        Deleting:
          meaning: The order is being deleted.
          who: tenant
          help: >-
            Wait. If the order stays, the message of `Ready` names what the deletion waits for, and `c5c3-orders explain
            {order}` shows the children that are left.
        AccessRevoked:
          meaning: The platform team has revoked the namespace's access.
          who: platform
          help: To give the access back, run `c5c3-orders revoke {place} --plane {plane} --undo`.
        ControlPlaneNotFound:
          meaning: >-
            The ControlPlane that the order names does not exist. On a target cluster, the reason is
            `NamespaceNotAssigned` instead.
          who: tenant
          help: >-
            If the order was Ready before, keep it, and ask the platform team to restore the ControlPlane. Otherwise
            compare `spec.controlPlaneRef` with the name and namespace that they gave you. Without
            `controlPlaneRef.namespace`, the ControlPlane is looked up in the order's own namespace. The field is
            immutable, so delete the order and create it again to correct it.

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
          meaning: The plane does not let this namespace order on this cluster. The order is frozen.
          who: platform
          help: >-
            Assign the namespace, with the roles that it may order: `c5c3-orders plane assign {plane} {place}=ROLE,...`
          frozen: true
        ClusterNameTooLong:
          meaning: The target cluster's name has more than 63 characters, so it does not fit in a label.
          who: platform
          help: Register the cluster again, with a Secret that has a shorter name, and delete the former Secret.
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
          meaning: K-ORC cannot log in as the plane's admin yet, or no longer.
          who: platform
          help: >-
            Run `c5c3-orders list controlplanes --not-ready`, and look up the plane's reason. The order goes on by
            itself once the plane is Ready.
    - conditions: [ProjectReady, UserReady, AssignmentReady, CredentialReady, CatalogReady, AccountReady]
      reasons:
        MissingInKeystone:
          meaning: A resync has found that a resource was deleted in Keystone, or that a role was withdrawn.
          who: platform
          help: >-
            For a role, an endpoint or an application credential, run the command in the message, and then
            `c5c3-orders resync {order}`. A deleted project or user cannot be brought back: the tenant deletes its order
            and creates it again. For a KeystoneService, follow the message instead.
        DisabledInKeystone:
          meaning: A resync has found that a resource was disabled in Keystone. An order never enables it again.
          who: platform
          help: >-
            If that was not intended, run the `openstack` command of the message as Keystone's administrator, and then
            `c5c3-orders resync {order}`.
        ChangedInKeystone:
          meaning: A resync has found that a name, type, URL, interface or region was changed in Keystone.
          who: platform
          help: >-
            Run the `openstack` command of the message as Keystone's administrator, which undoes the change. Then run
            `c5c3-orders resync {order}`.
        NotCheckedInKeystone:
          meaning: The condition stays True, but Keystone has not answered the last resync.
          who: platform
          help: >-
            Run `c5c3-orders explain ControlPlane {plane}` to see whether the admin's login works, and check that
            Keystone answers. Then run `c5c3-orders resync {order}`.
    - conditions: [ProjectReady, UserReady, CatalogReady, AccountReady]
      reasons:
        ProbingForCollision:
          meaning: K-ORC has not reported yet whether the name is free in Keystone.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows K-ORC's message beside
            each child. If K-ORC has reported nothing, check that its Deployment runs.
    - conditions: [ProjectReady, UserReady, CredentialReady, CatalogReady, AccountReady]
      reasons:
        TransportErrorRetryFailed:
          meaning: >-
            K-ORC has given up after a network error, and the worker was not able to reset the object's status so that
            K-ORC tries again.
          who: platform
          help: >-
            The worker probably lacks an RBAC rule, which `c5c3-orders doctor` names. Add `rbac.create: true` to your
            values and upgrade the chart. Without Helm, repeat `c5c3-orders install` with the options that you installed
            with.

- kinds: [KeystoneProject]
  tables:
    - conditions: [ProjectReady]
      reasons:
        ProjectProvisioned:
          meaning: >-
            True: the project exists.
        ProjectCollision:
          meaning: >-
            Keystone has a project of this name that the order did not create, another order claims the name, or the
            plane reserves it.
          who: tenant
          help: >-
            Delete the order, and create it again with another `spec.projectName`. To use the project that
            exists instead, set `spec.existing: true`, and have the platform team run the command in the message.
          in_message: true
        ProjectNotAllowed:
          meaning: >-
            The order has `spec.existing: true`, and the namespace's entry in the plane does not list a project of this
            name and domain in `allowedProjects`. The order is frozen.
          who: platform
          help: >-
            Check that the project belongs to this team, and run the command in the message. Every role and group that
            the entry allows then applies on the project.
          in_message: true
        WaitingForProject:
          meaning: K-ORC is creating or updating the project.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows K-ORC's message beside
            each child. If K-ORC has reported nothing, check that its Deployment runs.
        ProjectFailed:
          meaning: >-
            K-ORC has given up or has created a second project, the project was deleted, disabled or renamed in
            Keystone, or the id in the plane's `allowedProjects` is not that of the project.
          who: platform
          help: >-
            Undo the change in Keystone that the message names, correct the plane's entry, or remove the cause that
            K-ORC quotes, and run `c5c3-orders resync {order}`. If the project was deleted, the tenant has to replace
            the order: delete it and create it again. Choose between two projects by a command in the message.
        ProjectError:
          meaning: >-
            `existing` was changed after the order got its project, or the ControlPlane now allows a different project
            ID. Otherwise, a request to Kubernetes has failed, a name cannot be used, or another object has the name of
            one of the order's children.
          who: platform
          help: >-
            If the message mentions `existing` or a project ID, revert that edit or follow the message. Otherwise, run
            `c5c3-orders doctor`, which finds a missing RBAC rule or CRD. A failed request is retried automatically.
            If the message names an object that this order did not create, have the tenant order under another name.
            Deleting that object would also delete the resource that it manages.
        ReferencedByRoleAssignments: &referenced-by-role-assignments
          meaning: The deletion waits, because KeystoneRoleAssignments still refer to this order.
          who: tenant
          help: >-
            To finish the deletion, delete the listed orders. If one is already being deleted, `c5c3-orders explain` for
            that order shows what it waits for. If the deletion was a mistake and the listed orders are not being
            deleted, you can undo it.
          see: how-to/deletions.md#undo-a-blocked-deletion
        ReferencedByApplicationCredentials: &referenced-by-application-credentials
          meaning: The deletion waits, because KeystoneApplicationCredentials still refer to this order.
          who: tenant
          help: >-
            To finish the deletion, delete the listed orders. If one is already being deleted, `c5c3-orders explain` for
            that order shows what it waits for. If the deletion was a mistake and the listed orders are not being
            deleted, you can undo it.
          see: how-to/deletions.md#undo-a-blocked-deletion

- kinds: [KeystoneUser]
  tables:
    - conditions: [UserReady]
      reasons:
        UserProvisioned:
          meaning: >-
            True: the user exists with its password.
        ServiceAccountCollision:
          meaning: >-
            Keystone has a user of this name that the order did not create, another order claims the name, or the plane
            reserves it.
          who: tenant
          help: Delete the order, and create it again with another `spec.userName`.
          in_message: true
        SecretStoreNotReady: &secret-store-not-ready
          meaning: >-
            The SecretStore through which External Secrets reaches OpenBao is missing, being deleted or not Ready.
          who: platform
          help: >-
            If you have no OpenBao, turn the backup off: `c5c3-orders run --no-backup`, the chart's
            `backup.enabled=false`, or `C5C3_BACKUP=false`.
            With OpenBao, create a missing store by
            `c5c3-orders openbao setup-eso-tenant NAMESPACE --url OPENBAO_URL --kubeconfig FILE`, with the namespace
            that the message names. If the ControlPlane's `spec.secretStoreRef` names another store, create that one
            instead. If the store is not Ready, check that OpenBao is unsealed. If it stays in deletion, the message has
            the command that releases it.
        WaitingForServiceAccounts:
          meaning: K-ORC is creating the user or setting its password.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows K-ORC's message beside
            each child. If K-ORC has reported nothing, check that its Deployment runs.
        RotationRefused:
          meaning: Keystone refuses the next password. The current one stays valid.
          who: platform
          help: >-
            The message quotes Keystone's answer. Relax the rule that refuses the generated password, such as
            `password_regex` under `[security_compliance]` in Keystone's configuration.
        ServiceAccountsFailed:
          meaning: >-
            K-ORC has given up, the password has expired, or the user was deleted, disabled or renamed in Keystone.
          who: platform
          help: >-
            Undo the change in Keystone that the message names, or remove the cause that K-ORC quotes, and run
            `c5c3-orders resync {order}`. For an expired password, the message has the commands. If the user was
            deleted, the tenant deletes the order and creates it again.
        ServiceAccountError: &error
          meaning: >-
            A request to Kubernetes has failed, a name cannot be used, or another object has the name of one of the
            order's children.
          who: platform
          help: >-
            Run `c5c3-orders doctor`, which finds a missing RBAC rule or CRD. A failed request is retried automatically.
            If the message names an object that this order did not create, have the tenant order under another name.
            Deleting that object would also delete the resource that it manages.
        ReferencedByRoleAssignments: *referenced-by-role-assignments
        ReferencedByApplicationCredentials: *referenced-by-application-credentials
    - conditions: [DeliveryReady]
      reasons:
        WaitingForServiceAccounts:
          meaning: There is no password to deliver yet.
          who: platform
          help: Look up the reason of `UserReady`. The Secret is delivered once that condition is True.
        ProjectNotFound:
          meaning: >-
            `spec.secret.projectRef` names a KeystoneProject that does not exist in this namespace.
          who: tenant
          help: Create that KeystoneProject, or correct the field.
        ControlPlaneMismatch: &control-plane-mismatch
          meaning: This order and one that it refers to name different planes.
          who: tenant
          help: Delete the order that has the wrong `spec.controlPlaneRef`, and create it again.
        WaitingForProject: &waiting-for-project
          meaning: The KeystoneProject that this order refers to is not Ready yet.
          who: tenant
          help: If this lasts, run `c5c3-orders list ksproj {scope}`, and look up the project's reason.
        NoRoleOnProject:
          meaning: The user has no role on the project that `spec.secret.projectRef` names.
          who: tenant
          help: Create a KeystoneRoleAssignment for this user and that project, or remove the field.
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
            The plane does not let this namespace order the role. The order is frozen, and a role that was granted
            before stays.
          who: platform
          help: >-
            If `spec.role` is misspelt, the tenant deletes the order and creates it again. To allow a role other than
            `admin` and `service`, run `c5c3-orders plane assign {plane} {place}=ROLE,...` with all of the namespace's
            roles, because that replaces the list.
          frozen: true
        GroupNotAllowed:
          meaning: >-
            The plane does not let this namespace name the group. The order is frozen, and a role that was granted
            before stays.
          who: platform
          help: >-
            If the namespace should have the group, run `c5c3-orders plane assign {plane} {place} --group NAME@DOMAIN`.
            That replaces the list, so repeat `--group` for each group that is allowed already. With CobaltCore's CRD of
            ControlPlane, no group can be allowed.
          frozen: true
        WaitingForGroup:
          meaning: Keystone has not found the group or its domain.
          who: platform
          help: >-
            Check the name with `openstack group list --domain DOMAIN`, and create the group if it is missing. The order
            then goes on by itself.
        GroupNameMismatch:
          meaning: Keystone has found a group whose name is spelled differently, for example with other accents.
          who: tenant
          help: >-
            Delete the order. If the message names the group that you mean, have the platform team allow it in that
            spelling, and order it so.
          in_message: true
        DuplicateRoleAssignment:
          meaning: Another order has the same user or group, project and role, perhaps under other names.
          who: tenant
          help: >-
            Delete one of the two orders. The message names the other if it is in your namespace. Otherwise the role is
            granted already, and this order takes it over once the other is deleted.
          in_message: true
        RoleAssignmentCollision:
          meaning: The group already has the role on the existing project, and no order has granted it.
          who: tenant
          help: >-
            Delete the order, which leaves the role as it is. If the order is to own the role, an administrator removes
            it with `openstack role remove`, and the order then grants it.
          in_message: true
        ProjectNotAllowed:
          meaning: >-
            The plane does not let this namespace use the existing project. The order is frozen, and a role that was
            granted before stays.
          who: platform
          help: >-
            If the namespace should have the project, run `c5c3-orders plane assign {plane} {place} --project NAME`.
          frozen: true
        WaitingForServiceAccounts:
          meaning: K-ORC has not found or granted the role yet.
          who: platform
          help: >-
            If this lasts, compare `spec.role` with the output of `openstack role list`. Create a missing role, or have
            the tenant order one that exists.
        RoleAssignmentFailed:
          meaning: K-ORC has given up granting the role.
          who: platform
          help: >-
            Remove the cause that the message quotes from K-ORC. The tenant then deletes the order and creates it again.
        RoleAssignmentError:
          meaning: >-
            K-ORC lacks the CRD RoleAssignment or Group, a name cannot be used, or a request to Kubernetes has failed.
          who: platform
          help: >-
            Run `c5c3-orders doctor`, which finds a missing CRD or RBAC rule. Roles need a K-ORC that is newer than
            2.6.0. If the message objects to a name, the tenant orders under another.
        ReferencedByApplicationCredentials:
          meaning: >-
            The deletion waits, because KeystoneApplicationCredentials need this role. It is the user's last role on the
            project, or they were deleted less than ten minutes ago.
          who: tenant
          help: >-
            Unless the listed orders are being deleted, delete them, or order another role for the user and project. If
            the deletion was a mistake, you can undo it instead.
          see: how-to/deletions.md#undo-a-blocked-deletion

- kinds: [KeystoneApplicationCredential]
  tables:
    - conditions: [CredentialReady]
      reasons:
        CredentialMinted:
          meaning: >-
            True: Keystone has the credential.
        NoRoleOnProject:
          meaning: The user has no role on the project.
          who: tenant
          help: >-
            Create a KeystoneRoleAssignment for this user and project. If there is one,
            `c5c3-orders list ksrole {scope}` shows why it is not Ready.
        RoleNotAllowed:
          meaning: >-
            The user has a role on the project that the plane no longer allows, and a new credential would get it.
          who: tenant
          help: Delete the KeystoneRoleAssignment that the message names.
          in_message: true
        KeystoneNotPublished: &keystone-not-published
          meaning: The order is on another cluster than Keystone, and the plane has no address for such clusters.
          who: platform
          help: Set `spec.services.keystone.publicEndpoint` of the ControlPlane.
        WaitingForCABundle: &waiting-for-cabundle
          meaning: The plane names a Secret with a CA certificate, and that Secret or its key is missing.
          who: platform
          help: Create the Secret and key that the message names.
        WaitingForCredential:
          meaning: K-ORC is creating the application credential.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows K-ORC's message beside
            each child. If K-ORC has reported nothing, check that its Deployment runs.
        CredentialFailed:
          meaning: >-
            Keystone refuses the user's login or the next credential, a role or service type in the spec cannot be
            used, or a replaced credential is not revoked after three minutes.
          who: tenant
          help: >-
            If the message names `spec.roles` or `spec.accessRules`, follow it; the order then continues automatically.
            If Keystone rejects the user's password, give the KeystoneUser a new one: `c5c3-orders rotate ksuser/NAME
            {scope}`. If Keystone gives another cause for rejecting the next credential, correct that field, and raise
            `spec.credentialGeneration`. If the user is disabled, or a revocation is stuck, ask the platform team.
        CredentialError: *error
    - conditions: [DeliveryReady]
      reasons:
        WaitingForCredential:
          meaning: There is no credential to deliver yet.
          who: platform
          help: Look up the reason of `CredentialReady`. The Secret is delivered once that condition is True.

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
            Create that KeystoneUser. If `spec.userRef` is misspelt instead, delete this order and create it again,
            because the field cannot be edited.
        ProjectNotFound:
          meaning: >-
            `spec.projectRef` names a KeystoneProject that does not exist in this namespace.
          who: tenant
          help: >-
            Create that KeystoneProject. If `spec.projectRef` is misspelt instead, delete this order and create it
            again, because the field cannot be edited.
        ControlPlaneMismatch: *control-plane-mismatch
        WaitingForUser:
          meaning: The KeystoneUser that this order refers to is not ready yet, or is getting a new password.
          who: tenant
          help: If this lasts, run `c5c3-orders list ksuser {scope}`, and look up the user's reason.
        WaitingForProject: *waiting-for-project

# Delivery of KeystoneUser and KeystoneApplicationCredential
- kinds: [KeystoneUser, KeystoneApplicationCredential]
  tables:
    - conditions: [DeliveryReady]
      reasons:
        Delivered: &delivered
          meaning: >-
            True: the Secret holds the current credential.
        KeystoneNotPublished: *keystone-not-published
        BackupNotSynced: &backup-not-synced
          meaning: >-
            The credential is not in OpenBao yet. The Secret keeps the previous one, unless that has leaked or is about
            to expire.
          who: platform
          help: >-
            Run `c5c3-orders doctor`, which checks the SecretStore and OpenBao, and read the events of the PushSecret
            that the message names. If they show a 403, run
            `c5c3-orders openbao setup-policies --url OPENBAO_URL --ca FILE --cert FILE --key FILE --token-file FILE`.
          see: how-to/openbao.md#2-set-up-openbao
        DeliveryRefused: &delivery-refused
          meaning: >-
            The order's Secret cannot be written. An existing one is immutable, was not made by this order, or belongs
            to another order of the same name. Or a name in the login has a carriage return, which a requested
            `cloud.conf` cannot express.
          who: tenant
          help: >-
            If the Secret belongs to another order, delete this order and create it under another name. Otherwise delete
            the Secret if nothing needs it, and the order writes its own. For a carriage return, remove `CloudConf` from
            `spec.secret.formats`.
          in_message: true
        SecretInUse: &secret-in-use
          meaning: >-
            The deletion waits, for at most ten minutes, because K-ORC objects still log in with the order's Secret.
          who: tenant
          help: >-
            Delete the K-ORC objects whose `cloudCredentialsRef` names the Secret. Do it now, because they cannot remove
            their resources once the credential is revoked.
          in_message: true
        DeliveryError: *error

- kinds: [KeystoneService]
  tables:
    - conditions: [CatalogReady, AccountReady]
      reasons:
        NamespaceNotAllowed:
          meaning: The plane allows no KeystoneServices from this namespace. The order is frozen.
          who: platform
          help: >-
            A namespace that may order KeystoneServices can get any role, also `admin`. If you trust it that far, run
            `c5c3-orders plane assign {plane} --allow-services {namespace}`.
          see: security.md#consent-for-services
          frozen: true
    - conditions: [CatalogReady]
      reasons:
        CatalogRegistered: &catalog-registered
          meaning: >-
            True: service and endpoints are in the catalog.
        CatalogNotDeclared:
          meaning: >-
            True: the order has no `spec.catalog`.
        ServiceCollision:
          meaning: >-
            The catalog has a service of this type and name that the order did not create, or an endpoint that collides
            with an ordered one.
          who: tenant
          help: >-
            To take the service over, set `spec.catalog.adopt` to true; it is then deleted with the order. Otherwise
            create the order again with another `spec.catalog.serviceName`. For an endpoint, declare another URL, or ask
            Keystone's administrator to delete the other one.
          in_message: true
        WaitingForCatalog: &waiting-for-catalog
          meaning: K-ORC is creating or removing the service or an endpoint.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows K-ORC's message beside
            each child. If K-ORC has reported nothing, check that its Deployment runs.
        RegisteredLimitsNotServed:
          meaning: The order has `spec.catalog.registeredLimits`, and c5c3-orders registers no limits.
          who: tenant
          help: >-
            Remove the field. If your service enforces limits, have Keystone's administrator register them with
            `openstack registered limit create`.
          in_message: true
        CatalogFailed: &catalog-failed
          meaning: >-
            K-ORC has given up, or the service or an endpoint was deleted, disabled or moved to another region in
            Keystone.
          who: platform
          help: >-
            If the message has an `openstack` command, run it as Keystone's administrator. If K-ORC has given up, remove
            the cause that it quotes. Then run `c5c3-orders resync {order}`. If the reason stays, the tenant removes the
            endpoint, or a KeystoneService's whole `spec.catalog`, waits until the order is Ready, and restores it. An
            order without an account can be deleted and created again instead. Removing the catalog or the order deletes
            the service, also an adopted one.
        CatalogError: *error
    - conditions: [AccountReady]
      reasons:
        AccountProvisioned:
          meaning: >-
            True: the roles are bound, and the credential is delivered.
        AccountNotDeclared:
          meaning: >-
            True: the order has no `spec.account`.
        ServiceAccountCollision:
          meaning: The name of the user or of the project is taken in Keystone, or the plane reserves it.
          who: tenant
          help: >-
            Delete the order, and create it again with other names. To take over an existing user instead, set
            `spec.account.adopt` to true. To work in an existing project, create the order with
            `spec.account.project.create` set to false.
          in_message: true
        SecretStoreNotReady:
          <<: *secret-store-not-ready
          help: >-
            A service's account always needs OpenBao, because its Secret is delivered through it. Create a missing
            store by `c5c3-orders openbao setup-eso-tenant {namespace} --url OPENBAO_URL --kubeconfig FILE`, unless the
            ControlPlane's `spec.secretStoreRef` names another store. If the store is not Ready, check that OpenBao is
            unsealed. If it stays in deletion, the message has the command that releases it.
          see: how-to/openbao.md
        WaitingForServiceAccounts:
          meaning: The project, the user, a role or the Secret is not ready yet.
          who: platform
          help: >-
            If this lasts, `c5c3-orders explain {order}` shows which child is waiting, and why. If it is a role, check
            with `openstack role list` that Keystone has it.
        ServiceAccountsFailed:
          meaning: K-ORC has given up, or the user or the project was deleted, disabled or renamed in Keystone.
          who: platform
          help: >-
            Undo the change in Keystone that the message names, or remove the cause that K-ORC quotes, and run
            `c5c3-orders rotate {order}`. If the reason stays, the account has to be replaced: the tenant removes
            `spec.account` and `spec.secret`, waits for `AccountNotDeclared`, and restores them, or recreates an order
            that has no catalog. That deletes the user, and also the project if the order created it.
        SecretInUse: *secret-in-use
        ServiceAccountError: *error

- kinds: [MariaDBDatabase]
  tables:
    - conditions: [DatabaseReady, DeliveryReady]
      reasons:
        DynamicCredentialsUnavailable:
          meaning: The plane issues no database credentials. The message says why.
          who: tenant
          help: >-
            If the order was Ready before, keep it, and ask your platform team to repair the ControlPlane. Otherwise ask
            them which ControlPlane offers databases, delete this order, and create it again with that one in
            `spec.controlPlaneRef`.
        WaitingForDBCredentials:
          meaning: OpenBao has not been set up for the plane's MariaDB yet.
          who: platform
          help: >-
            Run `c5c3-orders openbao setup-database-tenant {plane_namespace} NAME --kubeconfig FILE --url OPENBAO_URL
            --ca FILE --cert FILE --key FILE --token-file FILE` with the ControlPlane's name, and with any `--address`
            and `--server-address` that you used before. If the ControlPlane has no condition `DBCredentialsReady` at
            all, add its namespace to `run --serve`, the chart's `planes.serve`, or `C5C3_SERVE_PLANES`.
          see: how-to/databases-and-vhosts.md#2-connect-openbao-to-the-mariadb
          in_message: true
        TargetClusterUnavailable:
          meaning: >-
            The target cluster on which the plane has its Keystone and MariaDB is not registered, or cannot be used.
          who: platform
          help: >-
            Run `c5c3-orders doctor`, which tries each cluster, and correct that cluster's Secret in the namespace
            `c5c3-clusters`.
        WaitingForCredentials:
          meaning: >-
            External Secrets has not fetched a database credential from OpenBao yet, or `rotate --now` is revoking the
            previous ones.
          who: platform
          help: >-
            If this lasts, read the events of the ExternalSecret that the message names: `kubectl -n {plane_namespace}
            describe externalsecret NAME`
    - conditions: [DatabaseReady]
      reasons:
        DatabaseProvisioned:
          meaning: >-
            True: the schema exists, and OpenBao issues its credentials.
        ClusterNotReady:
          meaning: The plane's MariaDB is missing or not Ready.
          who: platform
          help: >-
            Read its conditions and events: `kubectl -n {plane_namespace} describe mariadb`
        DatabaseNameInvalid:
          meaning: >-
            The schema's name has other characters than letters, digits and `_`, or more than 64. Each `_` counts twice.
          who: tenant
          help: Delete the order, and create it again with a valid `spec.databaseName`.
          in_message: true
        DatabaseNameReserved:
          meaning: The name is that of one of MariaDB's own schemas.
          who: tenant
          help: Delete the order, and create it again with another `spec.databaseName`.
          in_message: true
        DatabaseCollision:
          meaning: >-
            The schema exists or is claimed, and is not this order's. The worker's log names its owner. A dropped schema's
            name stays claimed if a server has not confirmed its deletion.
          who: tenant
          help: >-
            Delete the order, and create it again with another `spec.databaseName`. If the schema is yours, give the
            message to the platform team: it has the step that hands the schema over.
          in_message: true
        WaitingForClientCertificate:
          meaning: cert-manager has not issued the certificate with which the plane logs in to OpenBao.
          who: platform
          help: >-
            Read its conditions and events: `kubectl -n {plane_namespace} describe certificate order-db-openbao-client`
        OpenBaoError:
          meaning: A request to OpenBao has failed, there or in the MariaDB behind it. The message names the system.
          who: platform
          help: >-
            If the message begins with the MariaDB, check its pods, its Service and any proxy before it. Otherwise
            `bao status` shows whether OpenBao is sealed or down. If the message names a command of `c5c3-orders
            openbao`, run that. Then run `c5c3-orders resync {order}`.
        CredentialRefreshOverdue:
          meaning: >-
            The database login is older than 26 hours, although it should be replaced daily. It expires at 48 hours.
          who: platform
          help: >-
            Check that External Secrets runs, and read the events of the ExternalSecret that the message names. Then run
            `c5c3-orders refresh {order}`.
        WaitingForDatabase:
          meaning: mariadb-operator has not reported the schema as Ready yet.
          who: platform
          help: >-
            If this lasts, `c5c3-orders explain {order}` shows the operator's message beside the Database. If it has
            reported nothing, check that its Deployment runs.
    - conditions: [DeliveryReady]
      reasons:
        Delivered: *delivered
        DatabaseNotPublished:
          meaning: >-
            The order is on another cluster than the MariaDB, and the plane has no valid address for such clusters.
          who: platform
          help: >-
            Set `spec.infrastructure.publishedDatabaseEndpoint` of the ControlPlane to a `HOST:PORT` that the order's
            cluster reaches.
          in_message: true
        WaitingForCABundle: *waiting-for-cabundle
        DeliveryRefused: *delivery-refused
        DeliveryError: *error

- kinds: [KeystoneCatalogEntry]
  tables:
    - conditions: [CatalogReady]
      reasons:
        CatalogRegistered: *catalog-registered
        CatalogNotAllowed:
          meaning: The plane does not let this namespace order catalog entries. The order is frozen.
          who: platform
          help: If it should, run `c5c3-orders plane assign {plane} {place} --catalog-entries`.
          frozen: true
        ServiceCollision:
          meaning: >-
            The service's name or type is taken or reserved, or the service has an endpoint with that interface and URL
            that the order did not create.
          who: tenant
          help: >-
            Delete the order, and create it again with another `spec.serviceName` or `spec.serviceType`. For an
            endpoint, declare another URL.
          in_message: true
        WaitingForCatalog: *waiting-for-catalog
        CatalogFailed: *catalog-failed
        CatalogError: *error

- kinds: [RabbitMQVhost]
  tables:
    - conditions: [VhostReady, DeliveryReady]
      reasons:
        MessagingNotDeclared:
          meaning: The plane has no message bus.
          who: platform
          help: >-
            Name a RabbitmqCluster in `spec.infrastructure.messaging.clusterRef` of the ControlPlane. A ControlPlane
            with an external Keystone cannot have that field, so offer vhosts on a second one. The tenant then deletes
            the order, and creates it again with that ControlPlane.
        MessagingNotManaged:
          meaning: >-
            The plane uses a broker that is not a RabbitmqCluster, so the worker has no administrator's login for it.
          who: platform
          help: Create the vhost and its user in that broker by hand, and have the tenant delete the order.
        MessagingNotSupported:
          meaning: The broker demands client certificates, takes no password, or has its default user in Vault.
          who: platform
          help: >-
            Change the setting of the RabbitmqCluster that the message names, so that the broker accepts a password and
            has its default user in a Secret.
          see: how-to/databases-and-vhosts.md#the-rabbitmqcluster
          in_message: true
        WaitingForMessagingCredentials:
          meaning: The RabbitmqCluster, the Secret of its default user, or the Secret of its certificate is missing.
          who: platform
          help: >-
            Run `kubectl -n {plane_namespace} describe rabbitmqcluster`. Create the object that the message names, or
            check that RabbitMQ's cluster operator runs.
        WaitingForMessaging:
          meaning: The broker does not answer, or its certificate cannot be verified.
          who: platform
          help: >-
            Check that the broker's pods are ready, and that the chart's `networkPolicy.rabbitMQPorts` has its ports.
            For a certificate, the message names the Secret that has to hold the CA.
    - conditions: [VhostReady]
      reasons:
        VhostProvisioned:
          meaning: >-
            True: the user opens the vhost.
        SecretStoreNotReady: *secret-store-not-ready
        TopologyOperatorNotInstalled:
          meaning: The management cluster lacks the CRDs of RabbitMQ's topology operator.
          who: platform
          help: Install the RabbitMQ Messaging Topology Operator, 1.20 or newer.
          in_message: true
        VhostCollision:
          meaning: The broker has a vhost of this name that no order has made.
          who: tenant
          help: >-
            Delete the order, and create it under another name. If the vhost is yours, give the message to the broker's
            administrator: it has the `rabbitmqctl` command that hands the vhost over.
          in_message: true
        WaitingForVhost:
          meaning: The topology operator is creating the vhost.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows the topology operator's
            message beside each child. If it has reported nothing, check that its Deployment runs. Restart it if the
            broker has lost a node, because it may still wait for that node's answer.
        WaitingForUser:
          meaning: The topology operator is creating the user.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows the topology operator's
            message beside each child. If it has reported nothing, check that its Deployment runs. Restart it if the
            broker has lost a node, because it may still wait for that node's answer.
        LoginRefused:
          meaning: >-
            The broker refuses the user, or its permission was narrowed. The order has asked the topology operator to
            restore both.
          who: platform
          help: >-
            This normally ends within seconds. If it lasts, `c5c3-orders explain {order}` shows the topology operator's
            message beside each child. If it has reported nothing, check that its Deployment runs. Restart it if the
            broker has lost a node, because it may still wait for that node's answer.
        VhostFailed:
          meaning: The broker has refused a request of the topology operator.
          who: platform
          help: >-
            The message quotes the broker's answer, and the broker's log has the details. Remove that cause, such as a
            limit on the number of vhosts, and run `c5c3-orders resync {order}`.
        VhostError: *error
    - conditions: [DeliveryReady]
      reasons:
        Delivered: *delivered
        WaitingForPassword:
          meaning: There is no user to deliver yet.
          who: platform
          help: Look up the reason of `VhostReady`. The Secret is delivered once that condition is True.
        MessagingCertificateMismatch:
          meaning: >-
            The broker's certificate is not valid for the host that would be delivered, so clients would refuse it.
          who: platform
          help: Issue the certificate again with the host that the message names among its DNS names.
          in_message: true
        MessagingNotPublished:
          meaning: >-
            The order is on another cluster than the broker, and the plane has no valid address for such clusters.
          who: platform
          help: >-
            Set `spec.infrastructure.publishedMessagingEndpoint` of the ControlPlane to a `HOST:PORT` that the order's
            cluster reaches.
          in_message: true
        BackupNotSynced: *backup-not-synced
        DeliveryRefused: *delivery-refused
        DeliveryError: *error

- kinds: [CredentialRotation]
  tables:
    - conditions: [Ready]
      reasons:
        RotationTriggered:
          meaning: >-
            True: the credential has been replaced.
        NoRotationNeeded:
          meaning: >-
            True: `reMint` is not set, or has been carried out.
        BootstrapComplete:
          meaning: >-
            True: the credential exists.
        WaitingForRotation:
          meaning: The new credential is not in use yet.
          who: platform
          help: >-
            If this lasts, run `c5c3-orders explain` for the KeystoneService. The admin's application credential is
            replaced by CobaltCore, so for that target check that CobaltCore runs.
        WaitingForBootstrap:
          meaning: The credential does not exist yet.
          who: platform
          help: >-
            If this lasts, run `c5c3-orders explain` for the KeystoneService or the ControlPlane whose credential is
            meant.
        UnsupportedTarget:
          meaning: >-
            `spec.target` has an unknown value.
          who: tenant
          help: Set it to one of the values that `kubectl explain credentialrotation.spec.target` lists.
        NoControlPlane:
          meaning: The rotation is for the admin's credential, and its namespace has no ControlPlane.
          who: tenant
          help: Delete the rotation, and create it in the plane's namespace.
          in_message: true
        AmbiguousControlPlane:
          meaning: The namespace has several ControlPlanes, so it is unknown which one is meant.
          who: platform
          help: >-
            Delete the rotation, and rotate the credential with CobaltCore. Do not move a ControlPlane that has orders,
            because they cannot follow it.
        ControlPlaneListError:
          meaning: The worker could not list the ControlPlanes.
          who: platform
          help: >-
            It probably lacks an RBAC rule, which `c5c3-orders doctor` names. Add `rbac.create: true` to your values and
            upgrade the chart. Without Helm, repeat `c5c3-orders install` with the options that you installed with.
        WaitingForApplicationCredential:
          meaning: The plane has no usable admin application credential.
          who: platform
          help: >-
            Run `c5c3-orders explain` for the ControlPlane. If c5c3-orders manages it, it never has such a credential:
            delete the rotation, and use `c5c3-orders plane update` with `--credential`.
        MissingKeystoneService:
          meaning: >-
            `spec.keystoneService` is missing.
          who: tenant
          help: Delete the rotation, and create it again with the name of a KeystoneService in that field.
          in_message: true
        KeystoneServiceNotFound:
          meaning: The KeystoneService does not exist in this namespace.
          who: tenant
          help: >-
            Compare `spec.keystoneService` with the output of `c5c3-orders list kssvc {scope}`, and correct it.
        NoAccountDeclared:
          meaning: The KeystoneService has no `spec.account`, so there is no password to rotate.
          who: tenant
          help: Delete the rotation, or add `spec.account` to the KeystoneService.
        ControlPlaneNotFound:
          meaning: The KeystoneService's ControlPlane does not exist.
          who: tenant
          help: >-
            Look up the same reason on the KeystoneService. The rotation continues once its ControlPlane exists.
        NamespaceNotAllowed:
          meaning: The plane allows no KeystoneServices from this namespace.
          who: platform
          help: >-
            Look up the same reason on the KeystoneService. The rotation goes on once the plane allows the namespace.
        ForeignServiceAccount:
          meaning: The K-ORC User with the account's name was not made by this KeystoneService.
          who: platform
          help: Run `c5c3-orders explain` for the KeystoneService, and look up the reason of its `AccountReady`.
        WaitingForServiceAccount:
          meaning: The account has no credential yet.
          who: platform
          help: >-
            If this lasts, run `c5c3-orders explain` for the KeystoneService, and look up the reason of its
            `AccountReady`.
        WaitingForAdminCredential: *waiting-for-admin-credential
        RotationError:
          meaning: A request to Kubernetes has failed.
          who: platform
          help: Run `c5c3-orders doctor`, which finds a missing RBAC rule or CRD. The request is retried by itself.

- kinds: [ControlPlane]
  tables:
    - conditions: [Ready]
      reasons:
        NotReported:
          meaning: Nothing has reported on this ControlPlane yet, so its condition is Unknown.
          who: platform
          help: >-
            If this lasts, serve its namespace: `run --serve`, the chart's `planes.serve`, or `C5C3_SERVE_PLANES`.
    - conditions: [AdminCredentialReady]
      reasons:
        AdminCredentialReady:
          meaning: >-
            True: K-ORC logs in as an administrator.
        WaitingForCloudsYaml:
          meaning: The Secret with the admin's password or with the CA is missing, or lacks its key.
          who: platform
          help: >-
            For the credential, run `c5c3-orders plane update {plane} --credential`, which reads it from your
            `clouds.yaml` or `OS_*` variables. For the CA, run `c5c3-orders plane update {plane} --cacert FILE`.
        CloudsYamlError:
          meaning: >-
            A Secret with the admin's login was not made for this plane, is being deleted, or disagrees with the plane's
            spec.
          who: platform
          help: >-
            Correct the field that the message names, or run its command. `c5c3-orders plane update {plane}
            --credential` writes your own credential with the ControlPlane's URL, region and interface.
        WaitingForKORC:
          meaning: K-ORC has not tried the login yet, or Keystone lacks the plane's domain.
          who: platform
          help: >-
            If this lasts, check that K-ORC's Deployment runs, and compare `spec.korc.adminCredential.domainName` with
            the output of `openstack domain list`.
        AuthenticationFailed:
          meaning: >-
            Keystone refuses the admin's login. An application credential is tried again. A password is not, because
            that could lock the admin out.
          who: platform
          help: >-
            If the credential has changed, run `c5c3-orders plane update {plane} --credential`, which reads the new one
            from your `clouds.yaml` or `OS_*` variables. If the Secret is right and Keystone accepts it again, run
            `c5c3-orders resync {order}`. If Keystone has disabled the user as inactive, give it the option
            `ignore_user_inactivity` and enable it.
          see: how-to/planes.md#change-the-admin-credential
        CredentialDrift:
          meaning: Keystone accepts the login, but it lacks the role `admin`.
          who: platform
          help: >-
            Give the user the role `admin` on its project. An application credential keeps the roles that it was created
            with, so create a new one, add it to your `clouds.yaml`, and run `c5c3-orders plane update {plane}
            --credential --os-cloud NAME`.
        EndpointUnreachable:
          meaning: K-ORC has had no usable answer from Keystone for a minute. It is tried again.
          who: platform
          help: >-
            Check `spec.services.keystone.external.authURL`, and that K-ORC's pod can resolve and reach it. If Keystone
            has moved, run `c5c3-orders plane update {plane} --auth-url URL`. If the message has a 404, check the
            gateway in front of Keystone, and whether the admin's application credential was deleted.
        TLSVerificationFailed:
          meaning: K-ORC does not trust Keystone's certificate.
          who: platform
          help: >-
            Run `c5c3-orders plane update {plane} --cacert FILE` with all CA certificates that Keystone needs, and then
            restart K-ORC, which caches the previous ones.
        CatalogEndpointMismatch: &catalog-endpoint-mismatch
          meaning: Keystone's catalog has no identity endpoint with the plane's interface in the plane's region.
          who: platform
          help: >-
            Compare `spec.services.keystone.external.endpointType` and `spec.region` of the ControlPlane with the output
            of `openstack endpoint list --service identity`. Correct the interface, or add the endpoint to the catalog.
        DomainMismatch:
          meaning: >-
            `spec.korc.adminCredential.domainName` was changed, and the orders' resources are in the former domain.
          who: platform
          help: >-
            Change the field back. A move to another domain requires deleting all orders of the ControlPlane, with their
            users and projects, and then the object that the message names.
          in_message: true
        KeystoneMismatch:
          meaning: The ControlPlane points to a different Keystone than the one that has the orders' resources.
          who: platform
          help: >-
            Revert the ControlPlane's `authURL` and Secret. Accept this Keystone with the command in the message only if
            it has the orders' resources (for example, only the `admin` role was recreated), or if the previous Keystone
            is lost. Accepting it neither recreates resources nor revokes credentials in the previous Keystone.
          see: how-to/planes.md#move-a-controlplane-to-another-keystone
          in_message: true
        DuplicateControlPlane:
          meaning: The namespace has an older plane with a Keystone, and only one such plane in a namespace is served.
          who: platform
          help: Create this plane in a namespace of its own, and delete it here.
          in_message: true
        ReferenceOperatorRunning:
          meaning: CobaltCore is running, and it serves all planes.
          who: platform
          help: >-
            To leave the ControlPlanes to CobaltCore, remove `run --serve`, the chart's `planes.serve`, or
            `C5C3_SERVE_PLANES`. To replace CobaltCore, follow the migration, because stopping it also stops its
            ControlPlanes from being reconciled.
          see: how-to/migration.md
          in_message: true
    - conditions: [DBCredentialsReady]
      reasons:
        DatabaseOnboarded:
          meaning: >-
            True: OpenBao has reached the MariaDB. Later faults are reported by the orders.
        NoDatabaseCredentials:
          meaning: >-
            True: the plane has no database for orders, so there is nothing to onboard.
        MariaDBNotFound:
          meaning: The plane's namespace has no MariaDB with the name that the plane has.
          who: platform
          help: Create the MariaDB, or correct `spec.infrastructure.database.clusterRef`.
        WaitingForSecretStore:
          meaning: The SecretStore that has OpenBao's address is missing.
          who: platform
          help: >-
            Set the chart's `planes.openBaoURL` or `C5C3_PLANES_OPENBAO_URL`, or run
            `c5c3-orders openbao setup-eso-tenant {namespace} --url OPENBAO_URL --kubeconfig FILE`. If
            `spec.secretStoreRef` names another store, create that one instead.
        WaitingForClientCertificate:
          meaning: cert-manager has not issued the certificate for OpenBao.
          who: platform
          help: Check that the ClusterIssuer `openbao-ca-issuer` exists and is Ready.
        WaitingForOnboarding:
          meaning: OpenBao does not answer, or has not been set up to reach the MariaDB.
          who: platform
          help: >-
            Check that OpenBao is unsealed. If it is, run `c5c3-orders openbao setup-database-tenant {namespace} NAME
            --kubeconfig FILE --url OPENBAO_URL --ca FILE --cert FILE --key FILE --token-file FILE` with the
            ControlPlane's name, and with any `--address` and `--server-address` that you used before. Then run
            `c5c3-orders resync {order}`.
          see: how-to/databases-and-vhosts.md#2-connect-openbao-to-the-mariadb
        DatabaseCheckError:
          meaning: The plane's name is too long for a label.
          who: platform
          help: Create the plane under a name of at most 63 characters.
        DuplicateControlPlane:
          meaning: An older plane of the namespace has a database.
          who: platform
          help: Move this plane and its MariaDB to a namespace of their own.
        ReferenceOperatorRunning:
          meaning: CobaltCore is running, and it serves all planes.
          who: platform
          help: >-
            To leave the ControlPlanes to CobaltCore, remove `run --serve`, the chart's `planes.serve`, or
            `C5C3_SERVE_PLANES`. To replace CobaltCore, follow the migration, because stopping it also stops its
            ControlPlanes from being reconciled.
          see: how-to/migration.md

# On an External plane
- tables:
    - conditions: [ProjectReady, UserReady, AssignmentReady, CredentialReady, CatalogReady, AccountReady]
      reasons:
        AuthenticationFailed:
          meaning: Keystone has refused the plane's admin login.
          who: platform
          help: >-
            Run `c5c3-orders plane update {plane} --credential`, which reads a working admin credential from your
            `clouds.yaml` or `OS_*` variables, and changes nothing else.
        CredentialDrift:
          meaning: The plane's application credential lacks a permission that the request needs.
          who: platform
          help: >-
            Create a new application credential with the role `admin` and without access rules, add it to your
            `clouds.yaml`, and run `c5c3-orders plane update {plane} --credential --os-cloud NAME`.
        EndpointUnreachable:
          meaning: Nothing answers at Keystone's URL.
          who: platform
          help: >-
            Check `spec.services.keystone.external.authURL` of the ControlPlane, and that K-ORC's pod can resolve and
            reach it.
        TLSVerificationFailed:
          meaning: K-ORC does not trust Keystone's certificate.
          who: platform
          help: >-
            Run `c5c3-orders plane update {plane} --cacert FILE` with all CA certificates that Keystone needs, and then
            restart K-ORC, which caches the previous ones.
        CatalogEndpointMismatch: *catalog-endpoint-mismatch
