package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// locateCurrent is like locate, but allows for this server's CRDs lagging behind. Before it rejects a URL that a new CRD
// could serve, it catches up with the leader and looks again.
func (s *Server) locateCurrent(w http.ResponseWriter, r *request) error {
	err := s.locate(r)
	notBuiltin := r.kind == nil || r.kind.Custom != nil
	if err != nil && notBuiltin && strings.Contains(r.info.Group, ".") { // the group of a CRD always has a dot
		ctx, cancel := context.WithTimeout(r.http.Context(), s.timeout.of(r.query))
		defer cancel()
		// The first error is dropped, because it may come from stale CRDs. The result of this second attempt replaces it.
		err = s.cfg.Store.Linearize(ctx)
		if err == nil {
			err = s.locate(r)
		}
	}
	if err != nil || r.kind.Custom == nil {
		return err
	}
	if r.info.Verb == "watch" {
		warnDeprecated(w, r.kind)
	}
	if r.bodyGVK() != r.kind.GVK { // a Scale
		return nil
	}
	return withoutProtobuf(r.http.Header)
}

// withoutProtobuf takes protobuf out of the Accept header, because only the metadata of custom objects has that form.
func withoutProtobuf(h http.Header) error {
	accept := h.Get("Accept")
	if !strings.Contains(accept, typeProtobuf) {
		return nil
	}
	clauses := slices.DeleteFunc(strings.Split(accept, ","), func(clause string) bool {
		return strings.Contains(clause, typeProtobuf) && !strings.Contains(clause, "as="+string(shapePartial))
	})
	if len(clauses) == 0 {
		return statusError(http.StatusNotAcceptable, metav1.StatusReasonNotAcceptable,
			"only the following media types are accepted: %s, %s", typeJSON, typeYAML)
	}
	h.Set("Accept", strings.Join(clauses, ","))
	return nil
}

func warnDeprecated(w http.ResponseWriter, k *kinds.Kind) {
	if k.Custom != nil && k.Custom.Deprecation != "" {
		w.Header().Add("Warning", warning(k.Custom.Deprecation))
	}
}

// refreshKind looks a custom kind up again after a read, which may have waited for a newer CRD.
func refreshKind(reg *kinds.Registry, r *request) error {
	if r.kind.Custom == nil {
		return nil
	}
	k := reg.ByResource(r.info.gvr())
	if k == nil {
		return errNoRoute()
	}
	r.kind = k
	return nil
}

// checkDefined rejects a new custom object whose CRD is terminating or gone.
func checkDefined(v fsm.View, k *kinds.Kind) error {
	if k.Custom == nil {
		return nil
	}
	d, ok := v.Get(k.DefinitionKey())
	switch {
	case !ok:
		return errNoRoute()
	case d.Value.GetDeletionTimestamp() != nil:
		return apierrors.NewForbidden(k.GroupResource(), "", errors.New("create not allowed while custom resource definition is terminating"))
	}
	return nil
}

// maxUnknownFields bounds the unknown fields that one response reports, as the decoder of built-in kinds does.
const maxUnknownFields = 100

// decodeCustom is decodeJSON for a custom object. It prunes the fields that the schema does not have.
func decodeCustom(data []byte, o *kinds.CustomObject, k *kinds.Kind) (strict []error, err error) {
	var m map[string]any
	if strict, err = kjson.UnmarshalStrict(data, &m); err != nil {
		return nil, err
	}
	unknown, err := o.SetMap(m)
	if err != nil {
		return nil, err
	}
	if err := sameType(o.TypeMeta, k.GVK); err != nil {
		return nil, err
	}
	// If pruning fails, its error is returned along with the unknown fields that were found before.
	pruned, err := k.Custom.Prune(o)
	unknown = append(unknown, pruned...)
	for _, path := range unknown[:min(len(unknown), maxUnknownFields)] {
		strict = append(strict, fmt.Errorf("unknown field %q", path))
	}
	return strict, err
}
