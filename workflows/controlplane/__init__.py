"""ControlPlane in External mode: the admin logins, their probe, the Domain import and the secret stores."""
