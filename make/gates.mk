# The gates: the long tests, which e2e/gates/list.txt splits into runs of at most half an hour.

gates: ## the commit at which each gate last passed
	@go run ./e2e/gates show

gate: ## run GATE=vm-install, or one of its parts, and record each pass; without GATE, the one that has waited longest
	go run ./e2e/gates $(if $(RECORD),-record '$(RECORD)') run $(GATE)
