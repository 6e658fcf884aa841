"""`c5c3-orders report`: who has which project, schema and vhost."""
