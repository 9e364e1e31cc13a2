package judge

import "testing"

func newNamespace() Namespace {
	return Namespace{Name: "shop", Data: map[string]Copy{"db": copyOn("a", "t1", "t2")},
		Objects: map[string]Object{"configmaps/settings": {Content: "blue", Identity: "uid"}}}
}

func TestEachRuleForANamespaceCanFail(t *testing.T) {
	const settings = "configmaps/settings"
	for name, c := range map[string]struct {
		change func(Namespace)
		// isRestored says whether a restore may have this result. No change is allowed in a neighbor.
		isRestored bool
	}{
		"lost token":       {change: func(n Namespace) { n.Data["db"] = copyOn("a", "t1") }},
		"newer token":      {change: func(n Namespace) { n.Add("db", "t3") }},
		"unusable PVC":     {change: func(n Namespace) { delete(n.Data, "db") }},
		"missing object":   {change: func(n Namespace) { delete(n.Objects, settings) }},
		"newer object":     {change: func(n Namespace) { n.Objects["pods/web"] = Object{Identity: "other"} }},
		"other content":    {change: func(n Namespace) { n.Objects[settings] = Object{Content: "red", Identity: "uid"} }},
		"recreated object": {change: func(n Namespace) { n.Objects[settings] = Object{Content: "blue", Identity: "new"} }, isRestored: true},
		"moved data":       {change: func(n Namespace) { n.Data["db"] = copyOn("b", "t2", "t1") }, isRestored: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNamespace()
			checkKinds(t, n.RestoredFrom(newNamespace()))
			checkKinds(t, n.UnchangedSince(newNamespace()))
			c.change(n)
			checkKinds(t, n.UnchangedSince(newNamespace()), Touched)
			if c.isRestored {
				checkKinds(t, n.RestoredFrom(newNamespace()))
			} else {
				checkKinds(t, n.RestoredFrom(newNamespace()), WrongRestore)
			}
		})
	}
}

func TestAResumedRestoreOwesWhatItsPodsHaveWritten(t *testing.T) {
	owed := newNamespace()
	owed.Add("db", "t3")
	checkKinds(t, newNamespace().RestoredFrom(owed), WrongRestore)
}

func TestErasingANamespaceTakesItsOwnVolumesAndNoOthers(t *testing.T) {
	trashed := viewOn("a", Trashed)
	checkKinds(t, Erased([]string{"v"}, trashed.Disks), NotErased)
	checkKinds(t, Erased([]string{"other"}, trashed.Disks))

	l := newLedger()
	l.Delete("v", trashed.Disks)
	l.EraseVolumes([]string{"other"}, trashed)
	checkKinds(t, l.Violations(View{}), Lost)
	l.EraseVolumes([]string{"v"}, trashed)
	checkKinds(t, l.Violations(View{}))
}
