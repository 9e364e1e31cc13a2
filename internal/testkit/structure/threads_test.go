package structure

import (
	"fmt"
	"go/ast"
	"slices"
)

const threadDir = "internal/linux/thread"

// threadChanges lists the functions that change the calling thread, by import path.
var threadChanges = map[string][]string{
	"golang.org/x/sys/unix":        threadSystemCalls,
	"syscall":                      threadSystemCalls,
	"github.com/vishvananda/netns": {"New", "NewNamed", "Set", "Setns"},
}

var threadSystemCalls = []string{"Unshare", "Setns", "Chroot", "PivotRoot", "Capset", "Prctl", "Setfsuid", "Setfsgid", "Setpriority",
	"SchedSetaffinity", "SchedSetAttr"}

// mayChangeThread lists the files that may lock or change a thread directly, each with its reason.
var mayChangeThread = map[string]string{
	"agent/shim/program/program.go":           "the thread becomes a container's command",
	"agent/shim/supervisor/seclude.go":        "the thread becomes the pause process",
	"agent/shim/supervisor/serve.go":          "the subreaper setting belongs to the process",
	"agent/shim/supervisor/thread.go":         "runs on a thread.Thread",
	"agent/shim/supervisor/namespaces.go":     "as above",
	"agent/shim/supervisor/users.go":          "as above",
	"agent/sites/confine/confine.go":          "confines the whole process",
	"agent/sites/confine/seccomp.go":          "as above",
	"agent/sites/confine/confine_test.go":     "checks that a confined process cannot make these calls",
	"agent/volume/sized/freeze_test.go":       "restores the capability before it unlocks the thread",
	"cli/reset/network_test.go":               "as above",
	"e2e/conformance/kubernetes/run/cloud.go": "runs in thread.Run",
	"internal/localcluster/netns.go":          "runs in thread.Run, through onDisposableThread",
	"internal/localcluster/process.go":        "as above",
	"server/kinds/celguard/cpu.go":            "only reads the thread's clock, and returns the function that unlocks it",
}

var threadRules = []rule{
	{
		name: "only disposable threads are changed",
		why: "Go never terminates the main thread, so a namespace that it has entered stays alive, and keeps other pods' volumes busy. " +
			"Make the call inside thread.Run, or use thread.InNetwork (" + threadDir + "). To stay on a thread without changing it, " +
			"follow runtime.LockOSThread with a deferred UnlockOSThread. For exceptions, see mayChangeThread.",
		check: func(tr *tree) []string {
			var out []string
			for _, f := range tr.files {
				if f.dir != threadDir && mayChangeThread[f.path] == "" {
					out = append(out, threadUses(tr, f)...)
				}
			}
			return out
		},
		sample: map[string]string{
			"a/a.go": source(`import "runtime"`, `func f() { runtime.LockOSThread() }`,
				`func g() { runtime.LockOSThread(); defer runtime.UnlockOSThread() }`),
			"a/b.go": source(`import ("golang.org/x/sys/unix"; "`+modulePath+"/"+threadDir+`")`, `func f() { unix.Unshare(0); unix.Getpid() }`,
				`func g() { thread.Run(func() error { return unix.Unshare(0) }) }`),
			"a/c_test.go":       source(`import ns "github.com/vishvananda/netns"`, `func f() { ns.Set(0); ns.Get() }`),
			threadDir + "/a.go": source(`import "runtime"`, `func f() { runtime.LockOSThread() }`),
		},
		want: []string{"a/a.go:4: locks a thread without deferring the unlock", "a/b.go:4: calls Unshare", "a/c_test.go:4: calls Set"},
	},
}

// threadUses reports the changes of a thread outside thread.Run, and the locks in a function that defers no unlock.
func threadUses(tr *tree, f *file) []string {
	var out []string
	for _, decl := range f.ast.Decls {
		var locks []ast.Node
		unlocks := false
		ast.Inspect(decl, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.DeferStmt:
				unlocks = unlocks || memberOf(f, n.Call.Fun, "runtime") == "UnlockOSThread"
			case *ast.CallExpr:
				return memberOf(f, n.Fun, modulePath+"/"+threadDir) != "Run"
			case *ast.SelectorExpr:
				if memberOf(f, n, "runtime") == "LockOSThread" {
					locks = append(locks, n)
				}
				for path, names := range threadChanges {
					if slices.Contains(names, memberOf(f, n, path)) {
						out = append(out, fmt.Sprintf("%s: calls %s", tr.at(n.Pos()), n.Sel.Name))
					}
				}
			}
			return true
		})
		if unlocks {
			continue
		}
		for _, lock := range locks {
			out = append(out, tr.at(lock.Pos())+": locks a thread without deferring the unlock")
		}
	}
	return out
}

// memberOf returns the name that expr selects from the package with the import path, or "" if it is something else.
func memberOf(f *file, expr ast.Expr, path string) string {
	selector, ok := expr.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if pkg, ok := selector.X.(*ast.Ident); ok && pkg.Name == importName(f, path) {
		return selector.Sel.Name
	}
	return ""
}
