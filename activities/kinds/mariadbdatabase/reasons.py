"""MariaDBDatabase's conditions and reasons."""

DATABASE_READY = "DatabaseReady"
DELIVERY_READY = "DeliveryReady"

# Reasons for both conditions
DYNAMIC_UNAVAILABLE = "DynamicCredentialsUnavailable"
WAITING_FOR_DB_CREDENTIALS = "WaitingForDBCredentials"
CLUSTER_UNAVAILABLE = "TargetClusterUnavailable"
WAITING_FOR_CREDENTIALS = "WaitingForCredentials"

# Reasons for DatabaseReady
PROVISIONED = "DatabaseProvisioned"
CLUSTER_NOT_READY = "ClusterNotReady"
NAME_INVALID = "DatabaseNameInvalid"
NAME_RESERVED = "DatabaseNameReserved"
COLLISION = "DatabaseCollision"
WAITING_FOR_CERTIFICATE = "WaitingForClientCertificate"
OPENBAO_ERROR = "OpenBaoError"
WAITING_FOR_DATABASE = "WaitingForDatabase"
REFRESH_OVERDUE = "CredentialRefreshOverdue"

# Reasons for DeliveryReady
DELIVERED = "Delivered"
NOT_PUBLISHED = "DatabaseNotPublished"
WAITING_FOR_CA = "WaitingForCABundle"
DELIVERY_ERROR = "DeliveryError"
