package kinds

// Verbs returns the verbs that the kind supports, as discovery and authorization spell them.
func (k *Kind) Verbs() []string {
	switch {
	case k.ReviewOnly:
		return []string{"create"}
	case k.Computed:
		return []string{"get", "list"}
	}
	return []string{"create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"}
}

// Verbs returns the verbs that the subresource supports. A patch is applied to the current body, so it needs Get as well
// as Update.
func (s Subresource) Verbs() []string {
	verbs := []string{}
	if s.Create != nil || s.ReviewOnly || s.Evicts {
		verbs = append(verbs, "create")
	}
	if s.Get != nil {
		verbs = append(verbs, "get")
	}
	if s.Get != nil && s.Update != nil {
		verbs = append(verbs, "patch")
	}
	if s.Update != nil {
		verbs = append(verbs, "update")
	}
	return append(verbs, s.Connect...)
}
