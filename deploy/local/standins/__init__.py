"""Stand-ins for two controllers that the local stack lacks, backed by the real servers. Not part of the product."""
