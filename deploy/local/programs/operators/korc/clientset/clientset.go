// Package kubernetes replaces client-go's clientset in our build of K-ORC. Only client-go's own helpers for events and
// locks refer to it, and they need four of its more than fifty clients.
package kubernetes

import (
	"k8s.io/client-go/discovery"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	events "k8s.io/client-go/kubernetes/typed/events/v1"
	"k8s.io/client-go/rest"
)

type Interface struct{ config *rest.Config }

func NewForConfigOrDie(config *rest.Config) Interface { return Interface{config} }

func (c Interface) CoreV1() core.CoreV1Interface { return core.NewForConfigOrDie(c.config) }

func (c Interface) EventsV1() events.EventsV1Interface { return events.NewForConfigOrDie(c.config) }

func (c Interface) CoordinationV1() coordination.CoordinationV1Interface {
	return coordination.NewForConfigOrDie(c.config)
}

func (c Interface) Discovery() discovery.DiscoveryInterface {
	return discovery.NewDiscoveryClientForConfigOrDie(c.config)
}
