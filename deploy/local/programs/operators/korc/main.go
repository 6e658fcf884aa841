// Command identity runs K-ORC's controllers for Keystone: application credentials, domains, endpoints, groups,
// projects, roles, services and users. It is K-ORC's own command without its controllers for networks, servers and
// volumes, and without served metrics, which takes half the time to compile.
//
// The module's name lies below K-ORC's, since Go lets nobody else import its internal packages.
package main

import (
	"flag"
	"fmt"
	"os"

	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/applicationcredential"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/domain"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/endpoint"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/generic/interfaces"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/group"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/project"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/role"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/service"
	"github.com/k-orc/openstack-resource-controller/v2/internal/controllers/user"
	"github.com/k-orc/openstack-resource-controller/v2/internal/scheme"
	"github.com/k-orc/openstack-resource-controller/v2/internal/scope"
)

func main() {
	probes := flag.String("health-probe-bind-address", ":8081", "address of the health probes")
	cached := flag.Int("scope-cache-max-size", 10, "number of OpenStack logins to keep")
	flag.Parse()
	ctrl.SetLogger(zap.New(zap.UseDevMode(true)))
	ctx := ctrl.SetupSignalHandler()
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{
		Scheme:                 scheme.New(),
		Metrics:                metrics.Options{BindAddress: "0"},
		HealthProbeBindAddress: *probes,
	})
	die(err)
	die(manager.AddHealthzCheck("healthz", healthz.Ping))
	die(manager.AddReadyzCheck("readyz", healthz.Ping))
	scopes := scope.NewFactory(*cached, nil)
	for _, each := range []interfaces.Controller{
		applicationcredential.New(scopes),
		domain.New(scopes),
		endpoint.New(scopes),
		group.New(scopes),
		project.New(scopes),
		role.New(scopes),
		service.New(scopes),
		user.New(scopes),
	} {
		die(each.SetupWithManager(ctx, manager, controller.Options{}))
	}
	die(manager.Start(ctx))
}

func die(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "korc:", err)
		os.Exit(1)
	}
}
