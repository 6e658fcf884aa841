"""Users, role assignments and application credentials on real API servers, with fake controllers."""
