"""The marks of a credential that was delivered before its backup. `backup` sets them and reads them back."""

ANNOTATION = "c5c3.io/backup-pending"
"""On the source Secret, until a backup has succeeded."""

REMARK = "has the current credential, which has no backup yet."
"""In the message of `DeliveryReady`, after the name of the delivered Secret."""
