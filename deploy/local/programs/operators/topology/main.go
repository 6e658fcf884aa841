// The RabbitMQ Messaging Topology Operator, with the controllers and webhooks of Vhost, User and Permission only.
package main

import (
	"flag"
	"log"

	cluster "github.com/rabbitmq/cluster-operator/v2/api/v1beta1"
	topology "github.com/rabbitmq/messaging-topology-operator/api/v1beta1"
	"github.com/rabbitmq/messaging-topology-operator/internal/controller"
	webhooks "github.com/rabbitmq/messaging-topology-operator/internal/webhook/v1beta1"
	"github.com/rabbitmq/messaging-topology-operator/rabbitmqclient"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
)

func main() {
	probes := flag.String("probes", "", "the address of /readyz")
	port := flag.Int("webhook-port", 0, "the port of the webhooks on 127.0.0.1")
	folder := flag.String("certificates", "", "the folder with topology-webhook.crt and topology-webhook.key")
	flag.Parse()
	ctrl.SetLogger(zap.New())

	scheme := runtime.NewScheme()
	check(corev1.AddToScheme(scheme))
	check(cluster.AddToScheme(scheme))
	check(topology.AddToScheme(scheme))
	server := webhook.NewServer(webhook.Options{
		Host: "127.0.0.1", Port: *port, CertDir: *folder, CertName: "topology-webhook.crt", KeyName: "topology-webhook.key",
	})
	// Like the operator's own command, it sees only the Secrets that have its label.
	labelled := labels.SelectorFromSet(labels.Set{topology.TopologyOperatorLabel: topology.TopologyOperatorLabelValue})
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{
		Scheme:                 scheme,
		WebhookServer:          server,
		HealthProbeBindAddress: *probes,
		Metrics:                metrics.Options{BindAddress: "0"},
		Cache:                  cache.Options{ByObject: map[client.Object]cache.ByObject{&corev1.Secret{}: {Label: labelled}}},
	})
	check(err)

	kube, events := manager.GetClient(), manager.GetEventRecorder("topology")
	serve := func(one client.Object, list client.ObjectList, functions controller.ReconcileFunc) {
		reconciler := controller.TopologyReconciler{
			Client: kube, APIReader: manager.GetAPIReader(), Scheme: scheme, Recorder: events, Log: ctrl.Log,
			Type: one, ListType: list, ReconcileFunc: functions, RabbitmqClientFactory: rabbitmqclient.RabbitholeClientFactory,
		}
		check(reconciler.SetupWithManager(manager))
	}
	serve(&topology.Vhost{}, &topology.VhostList{}, &controller.VhostReconciler{Client: kube})
	serve(&topology.User{}, &topology.UserList{}, &controller.UserReconciler{Client: kube, Scheme: scheme, Recorder: events})
	serve(&topology.Permission{}, &topology.PermissionList{}, &controller.PermissionReconciler{Client: kube, Scheme: scheme})
	check(webhooks.SetupVhostWebhookWithManager(manager))
	check(webhooks.SetupUserWebhookWithManager(manager))
	check(webhooks.SetupPermissionWebhookWithManager(manager))
	check(manager.AddReadyzCheck("webhooks", server.StartedChecker()))
	check(manager.Start(ctrl.SetupSignalHandler()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
