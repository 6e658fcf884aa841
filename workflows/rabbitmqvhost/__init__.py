"""RabbitMQVhost. `kind.py` has the declaration."""
