package packaging

import _ "embed"

var (
	// Unit is holt@.service.
	//go:embed systemd/holt@.service
	Unit string
	// AgentOrder starts holt@agent after holt@server, and stops it first.
	//go:embed systemd/holt@agent.service.d/order.conf
	AgentOrder string
	// Logind gives pods time at a shutdown.
	//go:embed logind/holt.conf
	Logind string
	// Networkd keeps systemd-networkd away from Holt's routes.
	//go:embed networkd/holt.conf
	Networkd string
)
