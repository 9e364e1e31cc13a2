package registry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/google/go-containerregistry/pkg/v1/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/kinds"
)

// listPlatforms reports the platforms of the nodes, for users who push images but may not list nodes.
func (g *Registry) listPlatforms(c *call) error {
	if err := g.Replica.Linearize(c.Context()); err != nil {
		return err
	}
	platforms := sets.New[string]()
	for o := range g.Replica.Store.View().List("nodes", "") {
		if info := o.Value.(*corev1.Node).Status.NodeInfo; info.Architecture != "" {
			platforms.Insert(info.OperatingSystem + "/" + info.Architecture)
		}
	}
	return c.json(http.StatusOK, "application/json", images.Platforms{Platforms: sets.List(platforms)})
}

func (g *Registry) listTags(c *call) error {
	query := c.URL.Query()
	limit, err := strconv.ParseUint(cmp.Or(query.Get("n"), "10000"), 10, 31)
	if err != nil {
		return newError(http.StatusBadRequest, "UNSUPPORTED", "the \"n\" parameter (how many tags to list) must be a number")
	}
	tags := []string{}
	after := c.ref
	after.Tag = query.Get("last")
	for o := range c.view.ListFrom(images.TagStore, c.ref.Namespace, tagKey(after)) {
		spec := o.Value.(*images.Tag).Spec
		if spec.Repository != c.ref.Name || limit == 0 {
			break
		}
		if len(tags) == int(limit) {
			c.linkNext(query, tags[limit-1])
			break
		}
		if spec.Tag != after.Tag {
			tags = append(tags, spec.Tag)
		}
	}
	return c.json(http.StatusOK, "application/json", map[string]any{"name": c.ref.Repository(), "tags": tags})
}

func (c *call) linkNext(query url.Values, last string) {
	query.Set("last", last)
	c.w.Header().Set("Link", fmt.Sprintf(`<%s?%s>; rel="next"`, c.URL.Path, query.Encode()))
}

type referrer struct {
	images.Blob
	MediaType    string          `json:"mediaType"`
	ArtifactType string          `json:"artifactType,omitempty"`
	Annotations  json.RawMessage `json:"annotations,omitempty"`
}

// listReferrers lists the manifests that refer to a digest. It reads at most maxManifest bytes of manifests for one page.
// One unreadable manifest fails the whole request.
func (g *Registry) listReferrers(c *call) error {
	query := c.URL.Query()
	artifactType := query.Get("artifactType")
	last := query.Get("last")
	list := []referrer{}
	bytesRead := int64(0)
	for o := range c.view.ByIndex(images.ManifestStore, kinds.ByReferred, kinds.ManifestID(c.ref.Namespace, c.ref.Name, c.ref.Digest)) {
		spec := o.Value.(*images.Manifest).Spec
		if spec.Digest <= last {
			continue
		}
		bytesRead += spec.Blobs[0].Size
		if bytesRead > maxManifest {
			c.linkNext(query, last)
			break
		}
		r, err := g.readReferrer(c, spec)
		if err != nil {
			return err
		}
		last = spec.Digest
		if artifactType == "" || artifactType == r.ArtifactType {
			list = append(list, r)
		}
	}
	if artifactType != "" {
		c.w.Header().Set("Oci-Filters-Applied", "artifactType")
	}
	return c.json(http.StatusOK, string(types.OCIImageIndex), map[string]any{"schemaVersion": 2, "mediaType": types.OCIImageIndex, "manifests": list})
}

func (g *Registry) readReferrer(c *call, spec images.ManifestSpec) (referrer, error) {
	content, err := g.Replica.Open(c.Context(), c.space, spec.Blobs[0])
	if err != nil {
		return referrer{}, err
	}
	defer content.Close()
	doc, err := g.parse(content)
	if err != nil {
		return referrer{}, err
	}
	if doc.ArtifactType == "" && doc.Config != nil {
		doc.ArtifactType = string(doc.Config.MediaType)
	}
	return referrer{spec.Blobs[0], spec.MediaType, doc.ArtifactType, doc.Annotations}, nil
}
