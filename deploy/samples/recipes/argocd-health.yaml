# Merge this into Argo CD's ConfigMap argocd-cm. See docs/how-to/install-from-git.md.
data:
  resource.customizations: |
    c5c3.io/*:
      health.lua: |
        -- These reasons occur while objects that were applied together wait for each other.
        local transient = {
          NotAllReady = true, ProbingForCollision = true, BackupNotSynced = true,
          SecretStoreNotReady = true, ClusterNotReady = true, NoRoleOnProject = true,
          ControlPlaneNotFound = true, NoControlPlane = true, KeystoneServiceNotFound = true,
          UserNotFound = true, ProjectNotFound = true,
        }

        -- The conditions that report on a rotation, each with the field that requests it.
        local generations = {
          CredentialReady = "credentialGeneration", UserReady = "passwordGeneration", VhostReady = "passwordGeneration",
        }

        local function waits(reason)
          -- A health check has no string library, so the prefix WaitingFor is tested by order.
          return transient[reason] or (reason >= "WaitingFor" and reason < "WaitingFos")
        end

        local status = obj.status or {}
        local conditions = status.conditions or {}
        local ready
        for _, condition in ipairs(conditions) do
          if condition.type == "Ready" then ready = condition end
        end

        if ready == nil or ready.observedGeneration ~= obj.metadata.generation then
          return {status = "Progressing", message = "The operator has not reported on this spec yet."}
        end
        if ready.status == "True" then
          -- A requested rotation can wait for a day, so it must not block a sync. Show its state instead.
          for _, condition in ipairs(conditions) do
            local field = generations[condition.type]
            if field and ((obj.spec or {})[field] or 0) > (status[field] or 0) then
              return {status = "Healthy", message = condition.message}
            end
          end
          return {status = "Healthy", message = ready.message}
        end
        if ready.reason == "Paused" then
          return {status = "Suspended", message = ready.message}
        end
        for _, condition in ipairs(conditions) do
          local current = condition.observedGeneration == obj.metadata.generation
          local counts = current and condition.type ~= "WorkloadsCurrent"
          if counts and condition.status == "False" and not waits(condition.reason) then
            return {status = "Degraded", message = condition.message}
          end
        end
        return {status = "Progressing", message = ready.message}
