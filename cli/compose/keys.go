package compose

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/compose-spec/compose-go/v2/tree"
)

type verdict int

const (
	undecided verdict = iota
	// translated keys are read by compose-go or by the translation, which may still add a note or reject a value.
	translated
	// ignored keys give a note. The verdict covers the keys below.
	ignored
	// rejected keys give an error. The verdict covers the keys below.
	rejected
)

type rule struct {
	verdict verdict
	parent  tree.Path
	names   string
	reason  string
}

const (
	inService    = "services.*"
	useManifests = "remove it, or write this service as a Kubernetes manifest"
)

// rules decide every key of the Compose schema.
var rules = []rule{
	{translated, "", "version name include services networks volumes secrets configs", ""},
	{translated, "include.[]", "path env_file project_directory", ""},
	{rejected, "", "jobs", "Holt does not translate jobs: use a service with deploy.mode: replicated-job, or with x-holt.schedule"},
	{rejected, "", "models", "models need Docker's model runner: run the model as a service"},

	{translated, inService, `annotations build cap_add cap_drop command configs container_name cpu_period cpu_quota cpus depends_on deploy
		dns dns_opt dns_search domainname entrypoint env_file environment expose extends extra_hosts group_add healthcheck hostname image init
		ipc label_file labels links mem_limit mem_reservation network_mode networks pid platform ports post_start pre_stop privileged profiles
		pull_policy read_only restart scale secrets security_opt shm_size stdin_open stop_grace_period stop_signal sysctls tmpfs tty user
		volumes working_dir extends.service extends.file env_file.[].path env_file.[].format env_file.[].required`, ""},
	{translated, inService, `devices devices.[].source devices.[].target devices.[].permissions pids_limit deploy.resources.limits.pids
		ulimits ulimits.*.soft ulimits.*.hard`, ""},
	{ignored, inService, "attach develop", "this key applies only to local development with Docker Compose"},
	{ignored, inService, "logging", "nodes keep and rotate the logs, and kubectl logs shows them"},
	{ignored, inService, `blkio_config cgroup_parent cpu_shares cpuset mem_swappiness memswap_limit oom_kill_disable oom_score_adj
		storage_opt`, "a pod has no such setting, so the node's default applies"},
	{ignored, inService, "cpu_count cpu_percent isolation build.isolation", "it is for Windows containers"},
	{ignored, inService, "pull_refresh_after", "a node pulls an image only when a container starts"},
	{ignored, inService, "userns_mode", "the pod uses the same user IDs as its node"},
	{rejected, inService, "cgroup cpu_rt_period cpu_rt_runtime credential_spec mac_address uts", "a pod has no such setting: remove it"},
	{rejected, inService, "umask", "a pod has no such setting: call umask in the entrypoint"},
	{rejected, inService, "device_cgroup_rules gpus deploy.resources.reservations.devices deploy.resources.reservations.generic_resources",
		"pods get devices from a device plugin: " + useManifests},
	{rejected, inService, "runtime", "nodes do not have Docker's runtimes: remove it, and use a Linux image"},
	{rejected, inService, "models provider use_api_socket", "it needs Docker, which nodes do not run: remove it"},
	{rejected, inService, "external_links", "the cluster has no Docker containers: remove it, and use the host's DNS name"},
	{rejected, inService, "volumes_from", "pods share only named volumes: list the volume in both services"},
	{rejected, inService, "pre_start", "Holt does not translate this hook: make it a service, and depend on it with \"condition: service_completed_successfully\""},

	{translated, inService + ".build", `additional_contexts args cache_from cache_to context dockerfile dockerfile_inline extra_hosts labels
		network no_cache platforms pull secrets secrets.[].source secrets.[].target shm_size ssh target`, ""},
	{ignored, inService + ".build", "provenance sbom tags", "Holt pushes only the image, under the service's name"},
	{ignored, inService + ".build", "secrets.[].uid secrets.[].gid secrets.[].mode", "set this with RUN --mount in the Dockerfile instead"},
	{rejected, inService + ".build", "entitlements no_cache_filter privileged ulimits",
		"Holt does not pass this to the builder: remove it, or build the image yourself and use holt push"},

	{translated, inService + ".depends_on.*", "condition required restart", ""},
	{translated, inService + ".healthcheck", "disable interval retries start_interval start_period test timeout", ""},
	{translated, inService + ".ports.[]", "app_protocol host_ip mode protocol published target", ""},
	{ignored, inService + ".ports.[]", "name", "ports are named by protocol and number"},
	{translated, inService + ".secrets.[]", "source target uid gid mode", ""},
	{translated, inService + ".configs.[]", "source target uid gid mode", ""},
	{translated, inService, "post_start.[].command pre_stop.[].command", ""},
	{rejected, inService + ".post_start.[]", "environment privileged user working_dir", "a hook always runs with its container's settings: remove this key"},
	{rejected, inService + ".pre_stop.[]", "environment privileged user working_dir", "a hook always runs with its container's settings: remove this key"},

	{translated, inService + ".deploy", `endpoint_mode labels mode replicas placement placement.constraints update_config update_config.delay
		update_config.order update_config.parallelism update_config.failure_action update_config.monitor
		restart_policy restart_policy.condition restart_policy.max_attempts`, ""},
	{translated, inService + ".deploy", `resources resources.limits resources.limits.cpus resources.limits.memory
		resources.reservations resources.reservations.cpus resources.reservations.memory`, ""},
	{ignored, inService + ".deploy", "rollback_config update_config.max_failure_ratio",
		"Holt tries one new pod beside the old ones, and removes it if it is worse"},
	{ignored, inService + ".deploy", "restart_policy.delay restart_policy.window", "the delay grows with each restart"},
	{ignored, inService + ".deploy", "placement.preferences placement.max_replicas_per_node", "the scheduler spreads replicas where it can"},

	{translated, inService + ".volumes.[]", `type source target read_only bind bind.create_host_path volume volume.nocopy volume.subpath
		tmpfs tmpfs.size image image.subpath`, ""},
	{ignored, inService + ".volumes.[]", "consistency bind.propagation bind.recursive bind.selinux", "Holt does not bind-mount directories from your machine"},
	{ignored, inService + ".volumes.[]", "tmpfs.mode", "tmpfs mounts always use mode 1777"},
	{translated, "volumes.*", "name driver external external.name", ""},
	{rejected, "volumes.*", "driver_opts", "PVCs do not support Docker's driver options: create the PVC yourself, and set \"external: true\""},
	{translated, "secrets.*", "name environment file external external.name", ""},
	{translated, "configs.*", "name content environment file external external.name", ""},
	{rejected, "", "secrets.*.driver secrets.*.driver_opts secrets.*.template_driver configs.*.template_driver",
		"drivers need Docker Swarm: use the \"file\" or \"environment\" key instead"},
	{ignored, "", "volumes.*.labels secrets.*.labels configs.*.labels networks.*.labels services.*.volumes.[].volume.labels",
		"Holt supports labels only on services"},

	{translated, inService + ".networks.*", "aliases use_service_name_alias", ""},
	{ignored, inService + ".networks.*", "driver_opts gw_priority interface_name priority", "a pod has one interface for all networks"},
	{rejected, inService + ".networks.*", "ipv4_address ipv6_address link_local_ips mac_address",
		"a pod has no fixed address: remove it, and let clients use the service's name"},
	{translated, "networks.*", "name driver internal", ""},
	{ignored, "networks.*", "attachable driver_opts enable_ipv4 enable_ipv6 ipam", "all pods use the cluster's network and its addresses"},
	{rejected, "networks.*", "external", "projects cannot share networks: remove this key; use x-holt to publish a website, or a NetworkPolicy to allow traffic from another namespace"},
}

func rulesByKey() map[tree.Path]rule {
	byKey := map[tree.Path]rule{}
	for _, r := range rules {
		for name := range strings.FieldsSeq(r.names) {
			byKey[tree.Path(strings.TrimPrefix(string(r.parent)+"."+name, "."))] = r
		}
	}
	return byKey
}

// checkKeys applies the rules to all keys below a value of the merged files.
func (t *translation) checkKeys(k key, pattern tree.Path, value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			if fields, ok := item.(map[string]any); ok {
				id := longFormID(pattern.Last(), func(name string) string { return fmt.Sprint(cmp.Or(fields[name], any(""))) })
				t.checkKeys(k.item(id), pattern.Next(tree.PathMatchList), item)
			}
		}
	case map[string]any:
		for name, below := range value {
			if next := schemaKey(pattern, name); next != "" {
				t.checkKey(k.at(name), next, below)
			} else if strings.HasPrefix(name, "x-") {
				checkExtension(k.at(name), pattern, name)
			}
		}
	}
}

func (t *translation) checkKey(k key, pattern tree.Path, value any) {
	r := t.rules[pattern]
	switch {
	case r.verdict == translated, pattern.Last() == tree.PathMatchAll:
		t.checkKeys(k, pattern, value)
	case r.verdict == ignored:
		k.noteIgnored(r.reason)
	case !isOff(value):
		k.reject("%s", cmp.Or(r.reason, "Holt does not know this key: remove it"))
	}
}

// isOff reports whether a value asks for nothing.
func isOff(value any) bool {
	switch value := value.(type) {
	case []any:
		return len(value) == 0
	case map[string]any:
		return len(value) == 0
	}
	return value == nil || value == false || value == ""
}
