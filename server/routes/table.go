package routes

// All is the table of Holt's own routes. A row without a Place runs Here, and a row without a Kind is a Call.
var All = Table{
	// Joining, and the credentials of machines. The handler of join checks the join token.
	{Method: "GET", Path: "/holt/v1/ca", Callers: Anyone, Early: true},
	{Method: "HEAD", Path: "/holt/v1/ca", Callers: Anyone, Early: true},
	{Method: "POST", Path: "/holt/v1/join", Callers: Anyone, Early: true},
	{Method: "POST", Path: "/holt/v1/renew", Callers: Nodes, Early: true},
	{Method: "POST", Path: "/holt/v1/renew/admin", Callers: Administrators, Early: true},
	{Method: "GET", Path: "/holt/v1/nodekeys", Callers: Nodes},

	// Servers. A server that asks to be a member is redirected instead of forwarded, because the leader must see its certificate.
	{Method: "GET", Path: "/holt/v1/leader", Callers: UsersAndNodes},
	{Method: "GET", Path: "/holt/v1/status", Callers: Administrators, Early: true},
	{Method: "GET", Path: "/holt/v1/members", Callers: Administrators, Early: true},
	{Method: "POST", Path: "/holt/v1/members", Callers: Administrators, Early: true},
	{Method: "POST", Path: "/holt/v1/members/transfer", Callers: Administrators, Place: Leader, Body: SmallBody, Early: true},
	{Method: "DELETE", Path: "/holt/v1/members/{name}", Callers: Administrators, Place: Leader, Early: true},
	{Path: "/holt/v1/upgrade", Callers: Administrators},
	{Path: "/holt/v1/upgrade/{role}/{name}", Callers: Administrators, Place: Named, Body: Upload},

	// Encryption keys, and the rotation of the CA and the other keys.
	{Method: "GET", Path: "/holt/v1/keys", Callers: Administrators},
	{Method: "GET", Path: "/holt/v1/keys/ring", Callers: Administrators},
	{Method: "GET", Path: "/holt/v1/keys/backups", Callers: Administrators},
	{Method: "POST", Path: "/holt/v1/keys", Callers: Administrators, Place: Leader},
	{Method: "POST", Path: "/holt/v1/keys/marks", Callers: Administrators, Place: Leader},
	{Method: "GET", Path: "/holt/v1/keys/recovery", Callers: Administrators},
	{Method: "POST", Path: "/holt/v1/keys/recovery", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Method: "DELETE", Path: "/holt/v1/keys/{id}", Callers: Administrators, Place: Leader},
	{Method: "GET", Path: "/holt/v1/rotation", Callers: Administrators, Place: Leader},
	{Method: "POST", Path: "/holt/v1/rotation", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Path: "/holt/v1/rotation/progress", Callers: Administrators},

	// Backups of the state. The leader computes a preview, because the leader's release decides what a restore does.
	{Method: "GET", Path: "/holt/v1/snapshot", Callers: Administrators},
	{Method: "GET", Path: "/holt/v1/snapshot/restore", Callers: Administrators},
	{Method: "POST", Path: "/holt/v1/snapshot/restore", Callers: Administrators, Place: Leader, Body: Upload},
	{Method: "POST", Path: "/holt/v1/snapshot/preview", Callers: Administrators, Place: Leader, Body: Upload},
	{Method: "GET", Path: "/holt/v1/snapshots", Callers: Administrators},
	{Method: "GET", Path: "/holt/v1/snapshots/stored", Callers: Administrators, Place: Named},

	// Backups of volumes. The handler of restic admits only the node that is running the job.
	{Method: "GET", Path: "/holt/v1/volume-backups/list", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "GET", Path: "/holt/v1/volume-backups/dump", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/volume-backups/backup", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/volume-backups/restore", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/volume-backups/state", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/volume-backups/forget", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "GET", Path: "/holt/v1/namespaces/points", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "GET", Path: "/holt/v1/namespaces/objects", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/namespaces/backup", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/namespaces/continue", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/namespaces/undo", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/namespaces/forget", Callers: Users, Place: Leader, Kind: Stream},
	{Path: "/holt/v1/restic/", Callers: Nodes, Kind: Feed},

	// The trash of namespaces. The handlers admit only cluster administrators.
	{Method: "GET", Path: "/holt/v1/namespaces/trash", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "GET", Path: "/holt/v1/namespaces/trash-objects", Callers: Users, Place: Leader, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/namespaces/trash-erase", Callers: Users, Place: Leader, Kind: Stream},

	// Alerts.
	{Method: "GET", Path: "/holt/v1/alerts", Callers: Administrators, Place: Leader},
	{Method: "POST", Path: "/holt/v1/alerts/add", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Method: "POST", Path: "/holt/v1/alerts/remove", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Method: "POST", Path: "/holt/v1/alerts/test", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Method: "POST", Path: "/holt/v1/alerts/silence", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Method: "POST", Path: "/holt/v1/alerts/unsilence", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Method: "POST", Path: "/holt/v1/alerts/heartbeat", Callers: Administrators, Place: Leader, Body: SmallBody},
	{Method: "GET", Path: "/holt/v1/alerts/outage", Callers: Administrators},

	// Sites and sleeping apps. The feed is empty for a node that serves no sites, and any node can have a client of any Service.
	{Method: "GET", Path: "/holt/v1/sites", Callers: Nodes, Kind: Feed},
	{Method: "POST", Path: "/holt/v1/wake", Callers: Nodes, Place: Leader, Body: SmallBody},

	// Diagnosis and history. The overview quotes objects of many kinds.
	{Method: "GET", Path: "/holt/v1/overview", Callers: ClusterReaders, Early: true},
	{Method: "GET", Path: "/holt/v1/namespace-overview", Callers: Users, Kind: Stream},
	{Method: "GET", Path: "/holt/v1/diagnosis", Callers: Users, Kind: Stream},
	{Method: "POST", Path: "/holt/v1/plan", Callers: Users, Kind: Stream},
	{Method: "GET", Path: "/holt/v1/history/changes", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/history/logs", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/history/metrics", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/history/metrics/copy", Callers: Administrators, Kind: Feed},

	// The console.
	{Method: "POST", Path: "/holt/v1/console/link", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/console/live", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/console/app", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/console/objects", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/console/used-by", Callers: Users, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/console/drain", Callers: Users, Kind: Feed},

	// holt deploy measures a project's sites before and after a rollout.
	{Method: "GET", Path: "/holt/v1/site-check", Callers: Users, Kind: Stream},
	// It also asks whether the data of the PVCs that it would create is in the trash.
	{Method: "GET", Path: "/holt/v1/claim-data", Callers: Users, Kind: Stream},

	// Images. The registry authorizes each repository itself.
	{Path: "/v2/", Callers: UsersAndNodes, Kind: Feed},
	{Method: "POST", Path: "/holt/v1/namespaces/images", Callers: Users, Place: Leader, Kind: Stream},
	{Path: "/holt/v1/blobs/", Callers: Administrators, Kind: Feed},
	{Method: "GET", Path: "/holt/v1/image-settings", Callers: Users, Kind: Stream},

	// The paths that Kubernetes has too.
	{Path: "/metrics", Callers: ByRole, Early: true},
	{Path: "/metrics/slis", Callers: ByRole, Early: true},
	{Path: "/.well-known/openid-configuration", Callers: ByRole},
	{Path: "/openid/v1/jwks", Callers: ByRole},
}
