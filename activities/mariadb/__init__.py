"""What a ControlPlane and its database orders share: the MariaDB's servers, and OpenBao's connections to them."""
