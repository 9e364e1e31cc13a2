# Tests in virtual machines, which have systemd, cgroup v2 and a stock kernel.

MACHINES    ?= 1

vm-packages: test-packages
	$(call install,qemu-system-x86 mmdebstrap openssh-client)

vm: build images kubectl vm-packages ## Holt in a virtual machine; MACHINES=3 for a cluster
	$(if $(filter 3,$(MACHINES)),$(MAKE) dist ARCHES=amd64)
	e2e/vm/run.sh $(MACHINES)
	$(if $(filter 1,$(MACHINES)),$(MAKE) vm-install)

vm-install: images kubectl vm-packages ## each way to install, upgrade and uninstall Holt
	$(MAKE) dist ARCHES=amd64
	e2e/vm/goinstall.sh
	e2e/vm/run.sh install
	e2e/vm/run.sh quickstart

vm-quickstart: images vm-packages ## the commands of the quickstart on a fresh machine; also part of vm-install
	$(MAKE) dist ARCHES=amd64
	e2e/vm/run.sh quickstart

vm-upgrade: released images kubectl vm-packages ## three machines go from the oldest release to this build, under load
	$(MAKE) dist ARCHES=amd64
	e2e/vm/run.sh upgrade

vagrant-validate: ## check the Vagrantfile
	@if ! command -v vagrant >/dev/null; then \
		echo 'vagrant is not installed here (Debian: apt-get install vagrant vagrant-libvirt); nothing checked'; \
	elif vagrant plugin list --local 2>/dev/null | grep -q libvirt || command -v VBoxManage >/dev/null; then \
		vagrant validate; \
	else \
		vagrant validate --ignore-provider; \
	fi
