# Orders a user, waits until it is Ready, and saves its clouds.yaml. See docs/how-to/deployment-tools.md.
- hosts: localhost
  gather_facts: false
  vars: {password_generation: 1}
  tasks:
    - name: Order the user
      kubernetes.core.k8s:
        definition: |
          apiVersion: c5c3.io/v1alpha1
          kind: KeystoneUser
          metadata: {name: anvil, namespace: team-ext}
          spec:
            controlPlaneRef: {name: cp-ext, namespace: openstack-ext}
            passwordGeneration: {{ password_generation }}
            # A scheduled rotation would revoke the password in the saved file.
            rotation: {interval: 0s}
    - name: Wait for the password
      ansible.builtin.command: c5c3-orders wait ksuser/anvil -n team-ext
      changed_when: false
    - name: Read the Secret
      kubernetes.core.k8s_info:
        {kind: Secret, name: anvil-credentials, namespace: team-ext}
      register: secret
      no_log: true
    - name: Save clouds.yaml
      ansible.builtin.copy:
        content: "{{ secret.resources[0].data['clouds.yaml'] | b64decode }}"
        dest: ./clouds.yaml
        mode: "0600"
      no_log: true
