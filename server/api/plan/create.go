package plan

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/yamlfile"
	"github.com/holt-project/holt/server/kinds"
)

// maxDocuments bounds the objects that the console creates at once.
const maxDocuments = 50

var errRepeated = errors.New("the YAML contains this object more than once; remove or rename the copy")

// create is the writeFunc of kubectl create, which never changes an object that exists.
func (a *applier) create(ctx context.Context, k *kinds.Kind, u *unstructured.Unstructured, o *holtapi.PlannedObject) (before, after []byte, err error) {
	objectPath := client.Path(k.GVR(), o.Namespace, o.Name, "")
	if a.created[objectPath] {
		return nil, nil, errRepeated
	}
	u.SetResourceVersion("")
	body, err := u.MarshalJSON()
	if err != nil {
		return nil, nil, err
	}
	location := url.URL{Path: client.Path(k.GVR(), o.Namespace, "", ""), RawQuery: writeOptions(k, "holt-console", o).Encode()}
	after, err = a.send(ctx, http.MethodPost, location, "application/json", body, o)
	if apierrors.IsAlreadyExists(err) {
		return nil, nil, fmt.Errorf("%w; choose another name, or edit the existing object", err)
	}
	if err == nil {
		a.created[objectPath] = true
		o.Post = &holtapi.PlanPost{Path: location.EscapedPath(), Body: string(body)}
	}
	return nil, after, err
}

// decodeDocuments returns the JSON of each YAML document that is not empty.
func decodeDocuments(text string) (objects [][]byte, err error) {
	if len(text) > maxManifest {
		return nil, errors.New("the YAML must not exceed 3 MiB")
	}
	reader := utilyaml.NewYAMLReader(bufio.NewReader(strings.NewReader(text)))
	for number := 1; ; number++ {
		document, err := reader.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		object, err := decodeDocument(document)
		if err != nil {
			return nil, fmt.Errorf("document %d: %w", number, err)
		}
		if string(object) != "null" {
			objects = append(objects, object)
		}
		if len(objects) > maxDocuments {
			return nil, fmt.Errorf("the YAML has more than %d objects; use holt deploy or kubectl for so many", maxDocuments)
		}
	}
	if len(objects) == 0 {
		return nil, errors.New("the YAML contains no object")
	}
	return objects, nil
}

func decodeDocument(document []byte) ([]byte, error) {
	if err := yamlfile.Unmarshal(document, new(any)); err != nil { // finds repeated keys
		return nil, err
	}
	object, err := yaml.YAMLToJSON(document)
	if err != nil {
		return nil, yamlfile.Explain(err)
	}
	return object, nil
}
