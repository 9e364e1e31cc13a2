package namespace

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"text/tabwriter"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

// Trash returns the namespaces in the trash, the newest first. Servers that are too old to have a trash have none.
func (c Cluster) Trash(ctx context.Context) ([]holtapi.TrashedNamespace, error) {
	list := []holtapi.TrashedNamespace{}
	err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathNamespaceTrash}, &list)
	if apierrors.IsNotFound(err) {
		return list, nil
	}
	return list, err
}

// PrintTrash writes the namespaces as a table.
func PrintTrash(out io.Writer, list []holtapi.TrashedNamespace, now time.Time) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tDELETED\tEXPIRES\tOBJECTS\tVOLUMES\tUID")
	for _, n := range list {
		objects := fmt.Sprint(n.Objects)
		if n.Late {
			objects += " (some may be missing)"
		}
		age := duration.HumanDuration(max(now.Sub(n.Deleted), 0))
		left := duration.HumanDuration(max(n.Expires.Sub(now), 0))
		fmt.Fprintf(w, "%s\t%s ago\tin %s\t%s\t%d\t%s\n", n.Name, age, left, objects, len(n.Volumes), n.UID)
	}
	return w.Flush()
}

// EmptyTrash erases the objects, the pushed images and the trashed volumes of one namespace.
func (c Cluster) EmptyTrash(ctx context.Context, nameOrUID string, confirm volume.Confirm) error {
	list, err := c.Trash(ctx)
	if err != nil {
		return err
	}
	doomed, err := selectTrashed(list, nameOrUID)
	if err != nil {
		return err
	}
	volumes, err := volume.Cluster{API: c.API, Note: c.Note, Progress: c.Progress}.PlanErasure(ctx, doomed.Name, doomed.Volumes)
	if err != nil {
		return err
	}
	plan := fmt.Sprintf("This erases the namespace %s that was deleted at %s, which cannot be undone:\n  its objects (%d) and its pushed images",
		doomed.Name, doomed.Deleted.Format(time.RFC3339), doomed.Objects)
	for _, line := range volumes.Describe() {
		plan += "\n  " + line
	}
	if err := confirm(plan + "\nIts backups, if it has any, are not erased."); err != nil {
		return err
	}
	// The volumes go first, because an interrupted command finds them through the namespace's entry.
	volumesErr := volumes.Run(ctx)
	if err := c.eraseTrashed(ctx, doomed.UID); err != nil {
		return errors.Join(volumesErr, err)
	}
	c.Note("Erased the objects and images of the namespace " + doomed.Name + ".")
	if volumesErr != nil {
		return fmt.Errorf("%w\nTo erase the remaining volumes later, run: holt volume trash empty VOLUME", volumesErr)
	}
	return nil
}

func (c Cluster) eraseTrashed(ctx context.Context, uid types.UID) error {
	query := url.Values{holtapi.ParamUID: {string(uid)}}
	return c.API.Do(ctx, client.Request{Method: http.MethodPost, Path: holtapi.PathEraseTrashed, Query: query.Encode(), Idempotent: true}, nil)
}

// selectTrashed fails if several deleted namespaces had the name, because erasing the wrong one cannot be undone.
func selectTrashed(list []holtapi.TrashedNamespace, nameOrUID string) (found holtapi.TrashedNamespace, err error) {
	var choices []string
	for _, n := range list {
		if string(n.UID) == nameOrUID {
			return n, nil
		}
		if n.Name == nameOrUID {
			found = n
			choices = append(choices, fmt.Sprintf("%s, deleted at %s", n.UID, n.Deleted.Format(time.RFC3339)))
		}
	}
	switch len(choices) {
	case 0:
		return found, fmt.Errorf("the namespace %s is not in the trash; see holt namespace trash", nameOrUID)
	case 1:
		return found, nil
	}
	return found, fmt.Errorf("the trash has %d namespaces named %s; pass the UID of one:\n  %s", len(choices), nameOrUID, strings.Join(choices, "\n  "))
}
