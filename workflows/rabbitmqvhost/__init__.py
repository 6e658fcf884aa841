"""The workflows of a RabbitMQVhost."""
