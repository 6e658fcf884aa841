"""An order: its identity, its kind's declaration, the gates that it passes, and the conditions that it reports."""
