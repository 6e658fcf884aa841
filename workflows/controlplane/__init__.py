"""Serves a ControlPlane that no other operator serves: probes its admin login, and writes its Secrets and stores."""
