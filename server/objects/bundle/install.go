package bundle

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/kinds"
)

// Install creates the missing CRDs and the class through the API, and prints a line for each object. It stops at the first
// failure, and the objects created so far stay.
func (b Bundle) Install(ctx context.Context, c *client.Client, out io.Writer) error {
	all, err := b.Definitions()
	if err != nil {
		return err
	}
	for _, d := range all {
		if err := report(out, "customresourcedefinition/"+d.Name, createDefinition(ctx, c, d)); err != nil {
			return err
		}
	}
	class := b.Class()
	classes := class.GroupVersionKind().GroupVersion().WithResource(b.Plurals[0])
	// The poll's own error is only a timeout or cancellation.
	_ = wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		err = c.Create(ctx, classes, b.Class())
		return !apierrors.IsNotFound(err), nil // the CRD may not be established yet
	})
	return report(out, all[0].Spec.Names.Singular+"/"+class.Name, err)
}

// createDefinition creates a CRD, and then sets its managed fields. If only the second step fails, the CRD stays.
func createDefinition(ctx context.Context, c *client.Client, stored *apiextensionsv1.CustomResourceDefinition) error {
	d, err := kinds.WholeDefinition(stored)
	if err != nil {
		return err
	}
	resource := apiextensionsv1.SchemeGroupVersion.WithResource("customresourcedefinitions")
	if err := c.Create(ctx, resource, d); err != nil {
		return err
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"managedFields": managedFields()}})
	if err != nil {
		return err
	}
	return c.Patch(ctx, resource, "", d.Name, "", types.MergePatchType, patch, d)
}

// report prints the outcome of creating an object, given the error of that call. An object that already exists is not a
// failure. Any other error is returned instead of printed.
func report(out io.Writer, name string, err error) error {
	result := "created"
	switch {
	case apierrors.IsAlreadyExists(err):
		result = "exists, unchanged"
	case err != nil:
		return fmt.Errorf("create %s: %w", name, err)
	}
	_, err = fmt.Fprintln(out, name, result)
	return err
}
