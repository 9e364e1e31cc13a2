package demo

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"k8s.io/client-go/util/cert"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
)

//go:embed shop.yaml.tmpl
var shop string

// web is a Deployment with a Service and an Ingress. The blog has a Gateway instead.
type web struct {
	Namespace, Name, Host, Path string
	Replicas                    int
}

var webs = []web{
	{"shop", "storefront", "shop.example.com", "/", 3}, {"shop", "search", "shop.example.com", "/search", 1},
	{"shop", "checkout", "pay.example.com", "/", 2}, {"blog", "blog", "blog.example.com", "/", 2},
}

// Demo is a cluster of three servers that also run pods, and one agent.
type Demo struct {
	*harness.Cluster
	certificate []byte
}

// Up returns when the shop works. Its caller calls Down.
func Up(ctx context.Context, p harness.Programs, serverFlags map[string]string) (*Demo, error) {
	images, err := withPostgres(p.Images)
	if err := errors.Join(err, harness.RemoveLeftovers(ctx, "demo-")); err != nil {
		return nil, err
	}
	p.Images = images
	size := harness.Size{Servers: 3, Agents: 1, Combined: true, ServerFlags: serverFlags}
	c, err := harness.Up(ctx, p, fmt.Sprint("demo-", os.Getpid()), size, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	d := &Demo{Cluster: c}
	if err := d.open(ctx); err != nil {
		return nil, errors.Join(err, c.Down(context.WithoutCancel(ctx)))
	}
	return d, nil
}

// withPostgres returns a folder with the usual images and PostgreSQL's. That image has a shell.
func withPostgres(images string) (string, error) {
	folder := images + "-demo"
	spec, err := debianimage.Postgres()
	if err := errors.Join(err, os.MkdirAll(folder, 0o755)); err != nil {
		return "", err
	}
	spec.Config.Env[0] += ":/bin"
	for _, name := range []string{"whoami.tar", "whoami-2.tar", "toolbox.tar"} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(folder, name)), os.Link(filepath.Join(images, name), filepath.Join(folder, name)))
	}
	return folder, errors.Join(err, debianimage.Refresh(filepath.Join(folder, "postgres.tar"), spec))
}

func (d *Demo) open(ctx context.Context) error {
	certificate, key, err := cert.GenerateSelfSignedCertKey("*.example.com", nil, nil)
	if err != nil {
		return err
	}
	d.certificate = certificate
	manifests, err := template.New("").Funcs(template.FuncMap{"list": func(s ...string) []string { return s }}).Parse(shop)
	if err != nil {
		return err
	}
	var text strings.Builder
	if err := manifests.Execute(&text, map[string]any{"Webs": webs, "Certificate": certificate, "Key": key}); err != nil {
		return err
	}
	if err := d.Apply(ctx, text.String()); err != nil {
		return err
	}
	return d.Run(ctx, "-n shop rollout status deployment,statefulset --timeout=5m", "-n blog rollout status deployment --timeout=5m")
}

// Apply applies manifests with kubectl.
func (d *Demo) Apply(ctx context.Context, manifests string) error {
	file, err := os.CreateTemp(d.Local.Dir(), "*.yaml")
	if err != nil {
		return err
	}
	_, err = file.WriteString(manifests)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	_, err = d.Kubectl(ctx, "apply", "-f", file.Name())
	return err
}

// Run runs kubectl with the words of each line, until one fails.
func (d *Demo) Run(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if _, err := d.Kubectl(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// Break makes checkout run out of memory, a pod of reports wait for a node, and the blog answer 503.
func (d *Demo) Break(ctx context.Context) error {
	return d.Run(ctx, "-n ops scale deployment/reports --replicas=1", "-n blog set selector service/blog app=blgo",
		"-n shop set resources deployment/checkout -c cache --limits=memory=64Mi")
}
