"""The connections of a command, and what several commands read from the clusters."""
