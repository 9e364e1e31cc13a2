package deploy

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// The pods of manifests get a hash of their configuration in podconfig.VersionAnnotation, so that a change of that replaces them. A Compose
// project needs none, because its Secrets are named after their content.

// keySecret returns the Secret whose key goes into that hash. Without a key, a reader of pods could test guesses of a password.
func keySecret(live state, c *record) object {
	u := newObject(apply.Secret, c.namespace, c.name)
	value := live.storedData(c)(apply.Secret.Kind, c.name)[compose.KeyField]
	if value == nil {
		value = []byte(rand.Text())
	}
	u.Object["data"] = map[string]any{compose.KeyField: base64.StdEncoding.EncodeToString(value)}
	return u
}

// withConfiguration stamps the workloads among some manifests, and adds the key's Secret if they need it.
func withConfiguration(objects []object, live state, c *record) []object {
	for _, u := range objects {
		encodeStringData(u)
	}
	used := uses(slices.DeleteFunc(slices.Clone(objects), func(u object) bool { return !followsConfiguration(u) }))
	isUsedSecret := func(u object) bool { return is(u, apply.Secret) && used[keyOf(u)] != "" }
	if slices.ContainsFunc(objects, isUsedSecret) {
		objects = apply.Sorted(append(objects, keySecret(live, c)))
	}
	stampConfiguration(objects, c)
	return objects
}

// encodeStringData moves the stringData of a Secret into its data, as the API would. Nobody owns a key that was applied as stringData,
// so neither a later deploy nor a rollback could remove it. It leaves a malformed Secret for the API to reject.
func encodeStringData(u object) {
	texts, found, err := unstructured.NestedStringMap(u.Object, "stringData")
	if !is(u, apply.Secret) || !found || err != nil {
		return
	}
	if u.Object["data"] == nil {
		u.Object["data"] = map[string]any{}
	}
	data, isMap := u.Object["data"].(map[string]any)
	if !isMap {
		return
	}
	for name, text := range texts {
		data[name] = base64.StdEncoding.EncodeToString([]byte(text))
	}
	delete(u.Object, "stringData")
}

// followsConfiguration leaves out Jobs, which must not run again because a password has changed.
func followsConfiguration(u object) bool { return isWorkload(u) && !is(u, apply.Job) }

// stampConfiguration sets podconfig.VersionAnnotation in the workloads among the objects, from the others among them.
func stampConfiguration(objects []object, c *record) {
	sources := byKey(objects)
	var secret []byte
	if u := sources[key{apply.Secret, c.namespace, c.name}]; u != nil {
		secret = dataOf(u)[compose.KeyField]
	}
	for _, u := range objects {
		content := map[string]map[string][]byte{}
		var hashKey []byte
		for k := range uses([]object{u}) {
			if sources[k] == nil || k.kind == apply.Secret && secret == nil {
				continue
			}
			content[k.String()] = dataOf(sources[k])
			if k.kind == apply.Secret {
				hashKey = secret
			}
		}
		if len(content) == 0 || !followsConfiguration(u) {
			continue
		}
		hash := hmac.New(sha256.New, hashKey)
		_ = json.NewEncoder(hash).Encode(content) // maps of bytes always encode
		pod := &unstructured.Unstructured{Object: podTemplate(u)}
		if is(u, apply.Pod) {
			pod = u
		}
		pod.SetAnnotations(labels.Merge(pod.GetAnnotations(), labels.Set{podconfig.VersionAnnotation: hex.EncodeToString(hash.Sum(nil)[:8])}))
	}
}
