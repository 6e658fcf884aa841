"""How a user's password and application credentials are kept valid.

Both have numbered generations. `passwords` decides when a password is rotated, and `generations` when an application
credential is. Only the user can create its credentials, so `login` offers the password to K-ORC while that has work,
and `rejected_passwords` limits the attempts that could lock the user out. `clouds` builds the delivered Secret.
"""
