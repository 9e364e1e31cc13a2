package protocol

import (
	"fmt"
	"path/filepath"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// CreationHooks is the number of HookLists that run while the container is created.
const CreationHooks = 3

// HookLists returns the six kinds of OCI hooks in the order in which they run.
func HookLists(h *specs.Hooks) []*[]specs.Hook {
	//lint:ignore SA1019 CDI specs still name prestart hooks.
	return []*[]specs.Hook{&h.Prestart, &h.CreateRuntime, &h.CreateContainer, &h.StartContainer, &h.Poststart, &h.Poststop}
}

func validateHooks(hooks *specs.Hooks) error {
	if hooks == nil {
		return nil
	}
	for _, list := range HookLists(hooks) {
		for _, hook := range *list {
			if !filepath.IsAbs(hook.Path) {
				return fmt.Errorf("the path of hook %q is not absolute", hook.Path)
			}
			if hook.Timeout != nil && *hook.Timeout <= 0 {
				return fmt.Errorf("the timeout of hook %s is not positive", hook.Path)
			}
		}
	}
	return nil
}
