"""CRDs, charts, the image, the OpenBao bootstrap and the local stack."""
