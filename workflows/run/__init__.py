"""The workflow of every order: its loop, its phases, and when it reconciles next."""
