// Package scheme replaces client-go's list of built-in kinds in our build of K-ORC, which uses only Secrets, Events
// and Leases.
package scheme

import (
	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	events "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
)

var (
	groups         = runtime.NewSchemeBuilder(coordination.AddToScheme, core.AddToScheme, events.AddToScheme)
	AddToScheme    = groups.AddToScheme
	Scheme         = runtime.NewScheme()
	Codecs         = serializer.NewCodecFactory(Scheme)
	ParameterCodec = runtime.NewParameterCodec(Scheme)
)

func init() {
	if err := AddToScheme(Scheme); err != nil {
		panic(err)
	}
}
