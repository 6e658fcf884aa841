"""The functions of a RabbitMQVhost. `workflows.rabbitmqvhost` makes their decisions."""
