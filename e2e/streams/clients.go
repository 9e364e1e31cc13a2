package streams

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"

	"github.com/holt-project/holt/e2e/harness"
)

const (
	namespace = metav1.NamespaceDefault
	image     = "holt.local/toolbox:1"
)

// Load is a cluster as client-go sees it, through its first server.
type Load struct {
	cluster *harness.Cluster
	config  *rest.Config
	client  kubernetes.Interface
}

// New makes the clients.
func New(c *harness.Cluster) (*Load, error) {
	id := c.Identity()
	config := &rest.Config{Host: harness.URL(c.Servers()[0]), QPS: -1,
		TLSClientConfig: rest.TLSClientConfig{CertData: id.CertPEM, KeyData: id.KeyPEM, CAData: id.AuthorityPEM}}
	client, err := kubernetes.NewForConfig(config)
	return &Load{c, config, client}, err
}

// Pod starts a pod that runs the toolbox, and gives what removes it.
func (l *Load) Pod(ctx context.Context, name string, args ...string) (remove func() error, err error) {
	now := int64(0)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"streams": name}},
		Spec: corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: &now,
			Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}}, // it stays when its node is away for a while
			Containers:  []corev1.Container{{Name: "main", Image: image, Args: args}}}}
	pods := l.client.CoreV1().Pods(namespace)
	if _, err := pods.Create(ctx, pod, metav1.CreateOptions{}); err != nil {
		return nil, err
	}
	remove = func() error {
		return pods.Delete(context.WithoutCancel(ctx), name, metav1.DeleteOptions{GracePeriodSeconds: &now})
	}
	return remove, harness.Await(ctx, "pod "+name+" has begun", func(ctx context.Context) error {
		p, err := pods.Get(ctx, name, metav1.GetOptions{})
		if err == nil && (len(p.Status.ContainerStatuses) == 0 || p.Status.ContainerStatuses[0].State.Waiting != nil) {
			err = fmt.Errorf("it is %s", p.Status.Phase)
		}
		return err
	})
}

// url is that of a subresource of a pod.
func (l *Load) url(pod, subresource string, options *corev1.PodExecOptions) *url.URL {
	r := l.client.CoreV1().RESTClient().Post().Resource("pods").Namespace(namespace).Name(pod).SubResource(subresource)
	if options != nil {
		r = r.VersionedParams(options, scheme.ParameterCodec)
	}
	return r.URL()
}

// sum is what went through it: how much, and its hash.
type sum struct {
	hash interface {
		io.Writer
		Sum([]byte) []byte
	}
	bytes int64
}

func newSum() *sum { return &sum{hash: sha256.New()} }

func (s *sum) Write(p []byte) (int, error) {
	s.bytes += int64(len(p))
	return s.hash.Write(p)
}

// same fails if what came is not what was sent.
func same(sent, came *sum) error {
	a := sent.hash.Sum(nil)
	b := came.hash.Sum(nil)
	if sent.bytes != came.bytes || string(a) != string(b) {
		return fmt.Errorf("%d bytes (%x) were sent, and %d (%x) came", sent.bytes, a[:4], came.bytes, b[:4])
	}
	return nil
}
