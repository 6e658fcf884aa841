"""Sets of Helm values that several tests render."""

from tests.support.deploy.helm import Object

EVERYTHING: Object = {
    "image": {"repository": "registry.example/c5c3-orders", "digest": "sha256:" + "0" * 64},
    "imagePullSecrets": [{"name": "pull"}],
    "temporal": {
        "address": "orders.tmprl.cloud:7233",
        "namespace": "orders.acct",
        "taskQueue": "other",
        "tls": {
            "enabled": True,
            "caSecretName": "temporal-ca",
            "clientSecretName": "temporal-client",
            "serverName": "frontend",
        },
        "apiKey": {"secretName": "temporal-key", "key": "key"},
    },
    "logging": {"level": "debug"},
    "otlp": {"endpoint": "http://collector.telemetry:4318"},
    "metrics": {"port": 9090},
    "leaderElection": {"enabled": False},
    "audit": {"enabled": True, "extraEnv": [{"name": "BAO_ADDR", "value": "https://openbao:8200"}]},
    "worker": {
        "replicas": 3,
        "settings": {
            "maxConcurrentActivities": 100,
            "maxConcurrentWorkflowTasks": 20,
            "maxCachedWorkflows": 100000,
            "gracefulShutdownSeconds": 90,
            "serveBesideReference": True,
            "referenceNamespace": "reference",
            "sharedServiceTypes": "dns,image",
            "databaseConnectionLimit": 20,
            "vhostConnectionLimit": 2147483647,
            "vhostQueueLimit": 1000000,
            "targetCheckSeconds": 1800,
        },
        "versioning": {"deploymentName": "c5c3-orders", "buildId": "b1"},
        "openBaoTokenAudience": "openbao",
        "extraEnv": [{"name": "HTTPS_PROXY", "value": "http://proxy:3128"}],
        "podAnnotations": {"a": "b"},
        "podLabels": {"c": "d"},
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "tolerations": [{"operator": "Exists"}],
        "affinity": {"nodeAffinity": {}},
        "priorityClassName": "system-cluster-critical",
    },
    "watcher": {
        "settings": {
            "ringsPerSecond": 20.5,
            "coldRingsPerSecond": 0.1,
            "ringConcurrency": 5,
            "resyncSeconds": 0,
            "orphanSeconds": 900,
        },
        "extraEnv": [{"name": "SSL_CERT_FILE", "value": "/etc/authorities/all.pem"}],
        "extraVolumes": [{"name": "authorities", "configMap": {"name": "authorities"}}],
        "extraVolumeMounts": [{"name": "authorities", "mountPath": "/etc/authorities", "readOnly": True}],
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "tolerations": [{"operator": "Exists"}],
        "affinity": {"nodeAffinity": {}},
        "priorityClassName": "system-cluster-critical",
    },
    "networkPolicy": {
        "dnsPorts": [5353],
        "openStackPorts": [5000, 8774],
        "extraEgressPorts": [3128],
        "metricsFrom": [{"podSelector": {}}],
    },
    "monitoring": {
        "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
        "prometheusRule": {"enabled": True, "runbookUrl": "https://docs.example/runbook.html"},
        "grafanaDashboard": {"enabled": True},
    },
}
ENCRYPTED: Object = {"encryption": {"secretName": "payload-keys", "activeKey": "k2"}}
PLANES: Object = {
    "planes": {"serve": ["my-cloud", "other"], "openBaoURL": "https://openbao.example:8200"},
    "backup": {"enabled": False},
}
SOME: Object = {"assignedNamespaces": ["team-a", "team-b"], "keystoneNamespaces": ["openstack"]}
