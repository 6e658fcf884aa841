"""`c5c3-orders plane init`: reads the admin's cloud, logs in, and prints the manifests of a plane."""
