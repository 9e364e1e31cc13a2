package inventory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Reader reads from a server, and returns Kubernetes API errors. Every read sees all earlier writes.
type Reader interface {
	// Records lists the records that have data on this node.
	Records(ctx context.Context) (Records, error)
	// Volume and Record fail with Forbidden if the object exists, but this node has nothing to do with it.
	Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error)
	Record(ctx context.Context, name string) (*copies.VolumeCopies, error)
	TrashSetting(ctx context.Context) (*corev1.ConfigMap, error)
}

// Writer writes to a server.
type Writer interface {
	UpdateVolume(ctx context.Context, pv *corev1.PersistentVolume) error
	// Report sets the Node's volumedata.ReportAnnotation.
	Report(ctx context.Context, text string) error
}

var (
	volumes    = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
	configMaps = corev1.SchemeGroupVersion.WithResource("configmaps")
	nodes      = corev1.SchemeGroupVersion.WithResource("nodes")
)

// API implements Reader and Writer with a node's client.
type API struct {
	Client *client.Client
	Node   string
}

// Records implements Reader.
func (a API) Records(ctx context.Context) (Records, error) {
	var pvs struct{ Items []*corev1.PersistentVolume }
	if err := a.list(ctx, volumes, localvolume.NodeField, &pvs); err != nil {
		return Records{}, err
	}
	var records struct{ Items []*copies.VolumeCopies }
	if err := a.list(ctx, copies.Resource, copies.NodeField, &records); err != nil {
		return Records{}, err
	}
	return Records{Volumes: pvs.Items, Copies: records.Items}, nil
}

func (a API) list(ctx context.Context, r schema.GroupVersionResource, nodeField string, out any) error {
	query := url.Values{"fieldSelector": {nodeField + "=" + a.Node}}
	return a.Client.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(r, "", "", ""), Query: query.Encode()}, out)
}

// Volume implements Reader.
func (a API) Volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv := &corev1.PersistentVolume{}
	return pv, a.Client.Get(ctx, volumes, "", name, pv)
}

// Record implements Reader.
func (a API) Record(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record := &copies.VolumeCopies{}
	return record, a.Client.Get(ctx, copies.Resource, "", name, record)
}

// UpdateVolume implements Writer.
func (a API) UpdateVolume(ctx context.Context, pv *corev1.PersistentVolume) error {
	return a.Client.Update(ctx, volumes, pv, "")
}

// TrashSetting implements Reader.
func (a API) TrashSetting(ctx context.Context) (*corev1.ConfigMap, error) {
	setting := &corev1.ConfigMap{}
	return setting, a.Client.Get(ctx, configMaps, volumedata.TrashNamespace, volumedata.TrashName, setting)
}

// Report implements Writer.
func (a API) Report(ctx context.Context, text string) error {
	annotations := map[string]string{volumedata.ReportAnnotation: text}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": annotations}})
	if err != nil {
		return err
	}
	return a.Client.Patch(ctx, nodes, "", a.Node, "", types.MergePatchType, patch, &corev1.Node{})
}

// reference says where the cluster expects the data with some name.
type reference int

const (
	nowhere reference = iota
	elsewhere
	here
)

const referenceTimeout = 5 * time.Second

var errNoAnswer = errors.New("cannot check whether a volume needs the data")

// reference asks a server whether a record has the data's name.
func (i *Inventory) reference(ctx context.Context, k key) (reference, error) {
	ctx, cancel := context.WithTimeout(ctx, referenceTimeout)
	defer cancel()
	isHere, err := i.hasRecordHere(ctx, k)
	switch {
	case apierrors.IsNotFound(err):
		return nowhere, nil
	case apierrors.IsForbidden(err):
		return elsewhere, nil
	case err != nil:
		return here, fmt.Errorf("%w: %w", errNoAnswer, err)
	case isHere:
		return here, nil
	}
	return elsewhere, nil
}

func (i *Inventory) hasRecordHere(ctx context.Context, k key) (bool, error) {
	if k.isImage() {
		record, err := i.Reader.Record(ctx, k.name)
		if err != nil {
			return false, err
		}
		own := record.Spec.On(i.Node)
		return own != nil && !own.IsNew(), nil
	}
	pv, err := i.Reader.Volume(ctx, k.name)
	if err != nil {
		return false, err
	}
	move := localvolume.MoveOf(pv)
	return localvolume.NodeOf(pv) == i.Node || move.Active && move.To == i.Node, nil
}
