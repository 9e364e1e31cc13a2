package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// translation is the state of one project's translation. It continues after an error, so that it can report them all.
type translation struct {
	*report
	in        *types.Project
	options   Options
	cluster   Cluster
	storage   storage
	hostPaths map[string]*hostPath
	out       *Project
	rules     map[tree.Path]rule
	services  []*service                     // in the order of their names
	byName    map[string]*service            // by the name in the file
	origins   map[string]string              // the meaning of each object, by kind and name
	published map[string]string              // the service and target of each published port
	sites     map[string]map[string]*service // by host and path
}

// service is one service while it is translated.
type service struct {
	types.ServiceConfig
	key
	t                *translation
	w                *workload
	pod              *corev1.PodSpec
	container        *corev1.Container
	sitePort         int32
	listens          []corev1.ServicePort // all known ports of the container, the likeliest first
	public           []networkingv1.NetworkPolicyPort
	balancer         *corev1.Service // has the published ports, if there are any
	claims           []string
	settings         map[string]string // of x-holt
	env              map[string]string
	typed            publicWords // as the Compose files have them
	nodeRequirements []corev1.NodeSelectorRequirement
	// copiedTargets have copies of the project's files. unmountedTargets are the anonymous volumes that get no PVC.
	copiedTargets, unmountedTargets []string
	// writesHostPath and hasImageVolumes mean that two pods of the service would share data.
	writesHostPath, hasImageVolumes bool
	// healthIsUnknown means that the service needs the HEALTHCHECK of its image, which has not been read.
	healthIsUnknown bool
	texts           []text
	visiting        bool
}

func translate(r *report, in *types.Project, model map[string]any, o Options) *Project {
	t := &translation{
		report:    r,
		in:        in,
		options:   o,
		out:       &Project{Name: in.Name, Namespace: label(in.Name)},
		rules:     rulesByKey(),
		byName:    map[string]*service{},
		origins:   map[string]string{},
		published: map[string]string{},
		sites:     map[string]map[string]*service{},
	}
	t.checkProject(model)
	t.readCluster()
	t.readHostPaths()
	for _, name := range sorted(in.Services) {
		t.addService(in.Services[name])
	}
	// Each step runs for all services before the next one starts, because it may read what earlier steps found out about
	// other services.
	for _, step := range []func(*service){
		(*service).image, (*service).process, (*service).environment, (*service).annotations, (*service).security, (*service).resources,
		(*service).resolver, (*service).placement, (*service).mounts, (*service).site, (*service).ports, (*service).networkMode,
		(*service).mode, (*service).schedule, (*service).inheritHealthCheck,
		(*service).keepFiles, (*service).imageVolumes, (*service).strategy, (*service).guard, (*service).sleep, (*service).autoscale,
		(*service).health, (*service).lifecycle, (*service).secretValues, (*service).order,
		(*service).ownName, (*service).aliases, (*service).namePorts, (*service).dockerAddresses, (*service).policy, (*service).nodeAccess,
	} {
		for _, s := range t.services {
			step(s)
		}
	}
	t.ingresses()
	t.checkHostPathsAreUsed()
	t.networks()
	t.keepTogether()
	return t.out
}

// checkProject checks the project as a whole, and removes unused entries from model. It continues after each rejection, so
// that Load can report them all.
func (t *translation) checkProject(model map[string]any) {
	if strings.HasPrefix(t.out.Namespace, "kube-") {
		t.top("name").reject("namespaces that begin with kube- are reserved for the cluster: choose another name instead of %s", t.in.Name)
	}
	if len(t.in.Services) == 0 {
		t.top("services").reject("no service is active: add a service, or select a profile with --profile")
	}
	known := t.in.AllServices().GetProfiles()
	for _, profile := range t.in.Profiles {
		if profile != "*" && !slices.Contains(known, profile) {
			t.top("services").note("no service has the profile %q: check its spelling", profile)
		}
	}
	t.out.InactiveImages = map[string]ImageNames{}
	for _, name := range sorted(t.in.DisabledServices) {
		inactive := t.in.DisabledServices[name]
		t.out.Inactive = append(t.out.Inactive, label(name))
		t.top("services", name, "profiles").noteAbout(harmless, name, "services that no --profile selects are left out: %s")
		if inactive.Build != nil {
			t.out.InactiveImages[name] = t.builtImages(inactive)
		}
	}
	used := t.in.WithoutUnnecessaryResources()
	for section, names := range map[string][]string{"services": sorted(used.Services), "networks": sorted(used.Networks),
		"volumes": sorted(used.Volumes), "secrets": sorted(used.Secrets), "configs": sorted(used.Configs)} {
		all, _ := model[section].(map[string]any)
		maps.DeleteFunc(all, func(name string, _ any) bool {
			unused := !slices.Contains(names, name)
			if unused && section != "services" && name != "default" {
				t.top(section, name).noteIgnored("no active service uses it")
			}
			return unused
		})
	}
	t.checkKeys(t.top(), "", model)
}

func (t *translation) addService(config types.ServiceConfig) {
	w := &workload{service: config.Name, name: label(config.Name)}
	w.template.Labels = w.selector()
	w.template.Spec = corev1.PodSpec{Containers: []corev1.Container{{Name: w.name}},
		EnableServiceLinks: new(false), AutomountServiceAccountToken: new(false)}
	s := &service{ServiceConfig: config, key: t.top("services", config.Name), t: t, w: w,
		pod: &w.template.Spec, container: &w.template.Spec.Containers[0], typed: publicWords{}}
	s.Deploy = new(valueOf(s.Deploy))
	if s.Build != nil && s.Image != "" && isRemote(s.Build.Context) && s.PullPolicy != types.PullPolicyBuild {
		s.at("build").note("Holt builds only from directories, so the service runs its image from the registry")
		s.Build = nil
	}
	s.settings = settings(s.at(extension), s.Extensions, "host", "path", "port", "image_volumes", dataSetting, sleepKey, autoscaleKey,
		scheduleKey, timeZoneKey)
	t.services = append(t.services, s)
	t.byName[s.Name] = s
}

// add puts an object into stage 0, once for each origin. It rejects a name that two origins need.
func (t *translation) add(k key, origin string, o object) {
	id := o.GetObjectKind().GroupVersionKind().Kind + " " + o.GetName()
	if first, taken := t.origins[id]; !taken {
		t.origins[id] = origin
		t.out.objects = append(t.out.objects, o)
	} else if first != origin {
		k.reject("%s and %s both need the %s: rename one of them", first, origin, id)
	}
}

func valueOf[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}
