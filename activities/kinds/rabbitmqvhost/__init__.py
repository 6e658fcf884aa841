"""Everything about a RabbitMQVhost except its workflows."""
