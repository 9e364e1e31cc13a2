package compose

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

const (
	// ServiceLabel has the service's name on its workload and its pods.
	ServiceLabel = composepod.ServiceLabel
	// KeySecret is the Secret that keeps Project.Key in the project's namespace, under KeyField.
	KeySecret = "holt-compose"
	KeyField  = "key"

	// StageAnnotation has a workload's place in the order of depends_on.
	StageAnnotation = composepod.StageAnnotation
	// BackendsAnnotation is on the proxies that v0.4.0 has deployed. It lists the workloads behind them, separated by commas.
	BackendsAnnotation = composepod.BackendsAnnotation
	// NoEntrypointAnnotation marks a workload whose container's command is the service's command instead of its entrypoint.
	NoEntrypointAnnotation = "holt.dev/no-entrypoint"
	// DiscardsAnnotation marks a workload whose user has accepted, or has been told, that the VOLUMEs of its image are not kept.
	DiscardsAnnotation = "holt.dev/discards-image-volumes"
	// ValuesInSecretsAnnotation marks a workload that has no values of variables and no files outside Secrets. Those of v0.4.0 lack it.
	// It is not in the pod template, where it would replace every pod and run every Job again.
	ValuesInSecretsAnnotation = "holt.dev/values-in-secrets"
	// SourceAnnotation says what a PVC stands for: a volume, a directory, or a VOLUME of a service's image. PVCs that v0.3.0 or a
	// user has created do not have it.
	SourceAnnotation = "holt.dev/compose-source"
)

// Project is a translated Compose project.
type Project struct {
	// Name is the project's name as Docker Compose spells it, and Namespace is that name as a DNS label.
	Name, Namespace string
	// Inputs lacks the Name, and Dir is the directory of the first Compose file.
	Inputs *Inputs
	Dir    string
	Builds []Build
	// Inactive has the workload names of the services that are in the file, but that no profile selects.
	Inactive []string
	// InactiveImages has the Build.Images of each service that would be built if a profile selected it.
	InactiveImages map[string]ImageNames
	// Notes describe the differences from Docker, each as "file:line: key: reason". Those that matter most come first.
	Notes []string
	// Key goes into the hashes in the names of Secrets. Without it, a reader of pods can test guesses of a password against a name.
	// Set it before Stages: to the stored value of KeySecret, or else to random bytes. Stage 0 then has that Secret.
	Key []byte
	// Origin is the namespace that the project was first copied from, if any. Set it together with Key.
	Origin string

	options   Options
	allowed   map[string]bool
	secrets   []*corev1.Secret // their names lack the hash
	objects   []object
	workloads []*workload // each after its dependencies
}

// Service describes one service of a project.
type Service struct {
	// Name is as in the file, and Workload is that name as a DNS label.
	Name, Workload string
	// IsJob means that the service runs once, as a Job. IsScheduled means that it is a CronJob. At most one of them is set.
	IsJob, IsScheduled bool
	// Image is empty if the service BuiltBy builds it. Builders lists all services whose builds this one runs or mounts.
	Image, BuiltBy string
	Builders       []string
	DependsOn      []string
	// Node is the node that the service is pinned to, if any. AlwaysPulls means that no node uses its stored copy of the image.
	Node        string
	AlwaysPulls bool
	// MustBecomeHealthy means that another service requires its health check to pass, so an exit before that is a failure even with
	// the code 0. It may exit afterwards, as a service that generates certificates does.
	MustBecomeHealthy bool
}

// Services returns the services, each after its dependencies.
func (p *Project) Services() (all []Service) {
	for _, w := range p.workloads {
		s := Service{Name: w.service, Workload: w.name, IsJob: w.runsOnce(), Image: w.template.Spec.Containers[0].Image, BuiltBy: w.builtBy,
			Builders: slices.Sorted(maps.Values(w.mountedBuilds)), DependsOn: w.dependsOn}
		s.IsScheduled = w.schedule != ""
		s.Node = w.node
		s.MustBecomeHealthy = w.mustBecomeHealthy
		s.AlwaysPulls = w.template.Spec.Containers[0].ImagePullPolicy == corev1.PullAlways
		if w.builtBy != "" {
			s.Builders = append(s.Builders, w.builtBy)
		}
		all = append(all, s)
	}
	return all
}

type object interface {
	metav1.Object
	runtime.Object
}

// Stages returns the objects in the order of depends_on. Stage 0 has the Namespace, and all objects except workloads and their autoscalers.
// images has the image of each Build, by service. It may replace the images of other services too.
func (p *Project) Stages(images map[string]string) ([][]*unstructured.Unstructured, error) {
	secrets, names := p.namedSecrets()
	stages := [][]object{{named(&corev1.Namespace{}, "v1", "Namespace", p.Namespace)}}
	stages[0] = append(append(stages[0], secrets...), p.objects...)
	versions := map[string]string{}
	for _, w := range p.workloads {
		template, err := w.complete(images, names, versions)
		if err != nil {
			return nil, err
		}
		versions[w.service] = p.hashSpec(template)
		if w.stage == len(stages) {
			stages = append(stages, nil)
		}
		stages[w.stage] = append(stages[w.stage], w.object(template, p.hashSpec))
		if w.autoscaler != nil { // it would report an error until its target exists
			stages[w.stage] = append(stages[w.stage], w.autoscaler)
		}
	}
	out := make([][]*unstructured.Unstructured, len(stages))
	for i, stage := range stages {
		for _, o := range stage {
			u, err := p.manifest(o)
			if err != nil {
				return nil, fmt.Errorf("encoding %s: %w", o.GetName(), err)
			}
			out[i] = append(out[i], u)
		}
	}
	return out, nil
}

// namedSecrets returns the Secrets under their final names, and these names by the placeholders in the pod templates.
func (p *Project) namedSecrets() (secrets []object, names map[string]string) {
	if len(p.Key) > 0 && len(p.secrets) > 0 {
		secrets = append(secrets, named(&corev1.Secret{Data: map[string][]byte{KeyField: p.Key}}, "v1", "Secret", KeySecret))
	}
	names = map[string]string{}
	for _, s := range p.secrets {
		if id := placeholder(s); names[id] == "" {
			names[id] = p.secretName(s.Name, s.Data)
			secrets = append(secrets, named(s.DeepCopy(), "v1", "Secret", names[id]))
		}
	}
	return secrets, names
}

// placeholder stands for the name of a Secret until the key is known. No external Secret has such a name.
func placeholder(s *corev1.Secret) string { return s.Name + ":" + hash(nil, s.Data) }

func (p *Project) manifest(o object) (*unstructured.Unstructured, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	if err != nil {
		return nil, err
	}
	delete(fields, "status")
	u := &unstructured.Unstructured{Object: fields}
	if u.GetKind() == "Namespace" {
		delete(fields, "spec")
	} else {
		u.SetNamespace(p.Namespace)
	}
	return u, nil
}

func named(o object, apiVersion, kind, name string) object {
	o.GetObjectKind().SetGroupVersionKind((&metav1.TypeMeta{APIVersion: apiVersion, Kind: kind}).GroupVersionKind())
	o.SetName(name)
	return o
}

func hash(key []byte, content any) string {
	h := hmac.New(sha256.New, key)
	_ = json.NewEncoder(h).Encode(content) // texts and API types always encode
	return hex.EncodeToString(h.Sum(nil)[:5])
}
