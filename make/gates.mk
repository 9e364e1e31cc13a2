# The gates: the long tests, which e2e/gates/list.txt splits into runs of at most half an hour.

gates: ## when each gate last passed, and which ones the changes since then affect
	@go run ./e2e/gates show

gate: ## run GATE=vm-install, one of its parts, an area or GATE=release, and record each pass; without GATE, the one that has waited longest
	go run ./e2e/gates $(if $(RECORD),-record '$(RECORD)') run $(GATE)
