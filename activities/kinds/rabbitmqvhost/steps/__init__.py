"""The steps of a RabbitMQVhost, and their reads and writes."""
