package source

// Limit restricts the objects that an application may declare. The zero Limit allows everything.
type Limit struct {
	At Place // where the application gets its limit
	// Account is a service account that must be allowed to create the objects, by the RBAC objects of the same tree.
	// Its Name is "" if there is none.
	Account ID
	// Project is the AppProject that Refuse stands for. Its Name is "" if there is none.
	Project ID
	// Refuse returns the message for an object that is not allowed, and otherwise "". The Namespace of a cluster-scoped
	// object is "". Refuse may be nil.
	Refuse func(ID) string
}

// EffectiveLimit returns the application's Limit or, if it has none, that of the nearest application above it. So a
// tenant cannot shed its limit by declaring another application. It returns nil if a is nil or has no limit.
func (a *Application) EffectiveLimit() *Limit {
	for ; a != nil; a = a.Object.Owner {
		if a.Limit != nil {
			return a.Limit
		}
	}
	return nil
}

// Trusts reports whether an object that the application declares may do anything: either the application is not
// restricted, or its project lets it declare that object in Argo CD's own namespace. a may be nil.
func (a *Application) Trusts(id ID) bool {
	if !a.IsRestricted() {
		return true
	}
	limit := a.EffectiveLimit()
	isArgo := limit.Project.Name != "" && id.Group == limit.Project.Group && id.Namespace == limit.Project.Namespace
	return isArgo && limit.Refuse(id) == ""
}

// IsRestricted reports whether the application belongs to a tenant: it may not declare every object. a may be nil.
func (a *Application) IsRestricted() bool {
	limit := a.EffectiveLimit()
	return limit != nil && (limit.Account.Name != "" || limit.Refuse != nil)
}
