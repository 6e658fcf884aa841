"""The phase `clustered` of `make prove`: orders on a clustered stack, which loses one node after another."""
