// A module of its own, because only packages below the operator's path may import its controllers.
module github.com/rabbitmq/messaging-topology-operator/stack

go 1.27.0
