package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client/config"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/manager/signals"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "operator:", err)
		os.Exit(1)
	}
}

func run() error {
	log.SetLogger(klog.Background())
	scheme := runtime.NewScheme()
	register(scheme)
	if err := corev1.AddToScheme(scheme); err != nil {
		return err
	}
	cluster, err := config.GetConfig()
	if err != nil {
		return err
	}
	m, err := manager.New(cluster, manager.Options{
		Scheme: scheme, HealthProbeBindAddress: ":8081", LeaderElection: true, LeaderElectionID: "greeter",
		LeaseDuration: new(10 * time.Second), RenewDeadline: new(8 * time.Second), RetryPeriod: new(time.Second),
	})
	if err != nil {
		return err
	}
	err = errors.Join(
		builder.WebhookManagedBy(m, &Greeting{}).WithDefaulter(webhooks{}).WithValidator(webhooks{}).Complete(),
		builder.ControllerManagedBy(m).For(&Greeting{}).Owns(&corev1.ConfigMap{}).Complete(reconciler{m.GetClient(), os.Getenv("NODE")}),
		m.AddReadyzCheck("webhooks", m.GetWebhookServer().StartedChecker()),
	)
	if err != nil {
		return err
	}
	return m.Start(signals.SetupSignalHandler())
}
