package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// Sleeper describes an app of one pod that sleeps after a second without clients.
type Sleeper struct {
	Namespace, Name string
	Pod             corev1.PodSpec
	Port            int32 // of the pod
	IsStateful      bool
	// HasSite adds an Ingress for Host.
	HasSite bool
	// StaysAwake leaves out the annotation, which makes it an ordinary app.
	StaysAwake bool
}

// Host is the name of the app's site.
func (s Sleeper) Host() string { return s.Name + ".test" }

// CreateSleeper creates the app and its Service, and returns the Service's node port.
func (c *Cluster) CreateSleeper(ctx context.Context, s Sleeper) (nodePort int32, err error) {
	labels := map[string]string{"app": s.Name}
	meta := metav1.ObjectMeta{Namespace: s.Namespace, Name: s.Name, Labels: labels}
	service := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Selector: labels,
		Ports: []corev1.ServicePort{{Port: 80, TargetPort: intstr.FromInt32(s.Port)}}}}
	errs := []error{c.API.Create(ctx, Services, service)}
	if s.HasSite {
		errs = append(errs, c.API.Create(ctx, networkingv1.SchemeGroupVersion.WithResource("ingresses"), s.ingress(meta)))
	}

	if !s.StaysAwake {
		meta.Annotations = map[string]string{appsleep.Annotation: appsleep.MinAfter.String()}
	}
	selector := &metav1.LabelSelector{MatchLabels: labels}
	template := corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: s.Pod}
	if s.IsStateful {
		set := &appsv1.StatefulSet{ObjectMeta: meta, Spec: appsv1.StatefulSetSpec{Selector: selector, Template: template}}
		errs = append(errs, c.API.Create(ctx, appsv1.SchemeGroupVersion.WithResource("statefulsets"), set))
	} else {
		deployment := &appsv1.Deployment{ObjectMeta: meta, Spec: appsv1.DeploymentSpec{Selector: selector, Template: template}}
		errs = append(errs, c.API.Create(ctx, Deployments, deployment))
	}
	if err := errors.Join(errs...); err != nil {
		return 0, fmt.Errorf("create the app %s: %w", s.Name, err)
	}
	return c.NodePort(ctx, s.Namespace, s.Name)
}

func (s Sleeper) ingress(meta metav1.ObjectMeta) *networkingv1.Ingress {
	service := &networkingv1.IngressServiceBackend{Name: s.Name, Port: networkingv1.ServiceBackendPort{Number: 80}}
	path := networkingv1.HTTPIngressPath{Path: "/", PathType: new(networkingv1.PathTypePrefix), Backend: networkingv1.IngressBackend{Service: service}}
	rule := networkingv1.IngressRule{Host: s.Host()}
	rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{path}}
	return &networkingv1.Ingress{ObjectMeta: meta, Spec: networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{rule}}}
}

// AwaitAsleep waits until all Deployments of the namespace are asleep, and no pod is left in it.
func (c *Cluster) AwaitAsleep(ctx context.Context, namespace string) error {
	return Await(ctx, "the apps in "+namespace+" are asleep", func(ctx context.Context) error {
		deployments, err := List[appsv1.DeploymentList](ctx, c.API, Deployments, namespace, "")
		if err != nil {
			return err
		}
		for _, d := range deployments.Items {
			if !appsleep.IsAsleep(&d) {
				return fmt.Errorf("%s has the status %+v", d.Name, appsleep.StatusOf(&d))
			}
		}
		pods, err := c.Pods(ctx, namespace, "")
		if err == nil && len(pods) > 0 {
			return fmt.Errorf("these pods are left: %v", Describe(pods))
		}
		return err
	})
}

// AskSleeper sends one request for the host to a whoami behind the address. It outwaits the proxies, so it sees their verdict.
func AskSleeper(ctx context.Context, address, host string) (Answer, error) {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	client := &http.Client{Timeout: appsleep.MaxWait + 10*time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	return ask(ctx, client, "http://"+host+"/", nil)
}
