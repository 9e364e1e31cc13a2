package kinds_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestTheStatusOfDevicesMatchesThePod(t *testing.T) {
	k := find(t, "pods")
	stored := create(t, k, `{metadata: {name: x}, spec: {resourceClaims: [{name: gpu, resourceClaimTemplateName: t}], `+
		`containers: [{name: c, image: i, resources: {limits: {example.com/fpga: 1}, claims: [{name: gpu, request: r}]}}]}}`).(*corev1.Pod)
	health := func(name, devices string) string {
		return `containerStatuses: [{name: c, allocatedResourcesStatus: [{name: "` + name + `", resources: [` + devices + `]}]}]`
	}
	extended := func(container, resource string) string {
		return `extendedResourceClaimStatus: {resourceClaimName: e, requestMappings: [{containerName: ` + container +
			`, resourceName: ` + resource + `, requestName: q}]}`
	}
	const healthy = `{resourceID: a, health: Healthy}`
	for status, want := range map[string]string{
		`resourceClaimStatuses: [{name: gpu, resourceClaimName: x-gpu}]`:          "",
		`resourceClaimStatuses: [{name: other}]`:                                  "an entry in `spec.resourceClaims`",
		`resourceClaimStatuses: [{name: gpu}, {name: gpu}]`:                       "Duplicate value",
		`resourceClaimStatuses: [{name: gpu, resourceClaimName: a/b}]`:            "resourceClaimName: Invalid value",
		`extendedResourceClaimStatus: {resourceClaimName: e}`:                     "at least one request mapping",
		extended("d", "example.com/fpga"):                                         "containerName: Invalid value",
		extended("c", "example.com/gpu"):                                          "resourceName: Invalid value",
		extended("c", "example.com/fpga") + ", " + health("claim:e/q", healthy):   "",
		health("example.com/fpga", healthy):                                       "",
		health("claim:gpu/r", healthy):                                            "",
		health("claim:gpu", healthy):                                              "the container's resource claims",
		health("example.com/gpu", healthy):                                        "the container's resource requests",
		health("claim:gpu/r", healthy+","+healthy):                                "resourceID: Duplicate value",
		health("claim:gpu/r", `{resourceID: a, health: Sick}`):                    "health: Unsupported value",
		health("claim:gpu/r", `{resourceID: a, health: Unknown, message: ""}`):    "must be non-empty",
		"ephemeralContainerStatuses: [{allocatedResourcesStatus: [{name: cpu}]}]": "must not be specified",
	} {
		body := stored.DeepCopy()
		if err := yaml.UnmarshalStrict([]byte("{"+status+"}"), &body.Status); err != nil {
			t.Fatal(err)
		}
		errs := k.Subresources["status"].Update(stored.DeepCopy(), body)
		if len(errs) != min(len(want), 1) || want != "" && !strings.Contains(errs[0].Error(), want) {
			t.Errorf("%s\ngot %v, want %q", status, errs, want)
		}
		// A status that a release has stored stays writable, and a client that omits the claims does not remove them.
		next := body.DeepCopy()
		old := body.DeepCopy()
		old.Status.ResourceClaimStatuses = nil
		old.Status.ExtendedResourceClaimStatus = nil
		if errs := k.Subresources["status"].Update(next, old); len(errs) > 0 || len(next.Status.ResourceClaimStatuses) != len(body.Status.ResourceClaimStatuses) {
			t.Errorf("%s\nas the stored status: %v, %+v", status, errs, next.Status)
		}
	}
}
