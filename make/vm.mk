# Tests in virtual machines, which have systemd, cgroup v2 and a stock kernel.

MACHINES    ?= 1
# STEPS='sized failover' selects steps of a scenario.
STEPS       ?=

vm-packages: test-packages
	$(call install,qemu-system-x86 mmdebstrap openssh-client)

vm: build images kubectl vm-packages ## Holt in a virtual machine; MACHINES=3 for a cluster
	$(if $(filter 3,$(MACHINES)),$(MAKE) dist ARCHES=amd64)
	e2e/vm/run.sh $(MACHINES) $(STEPS)

vm-install: images kubectl vm-packages ## each way to install, upgrade and uninstall Holt
	$(MAKE) dist ARCHES=amd64
	e2e/vm/goinstall.sh
	e2e/vm/run.sh install $(STEPS)

vm-ssh: images kubectl vm-packages ## holt install --ssh builds a cluster of three machines, with an interruption and a power cut
	$(MAKE) dist ARCHES=amd64
	e2e/vm/run.sh ssh $(STEPS)

vm-arm64: images kubectl vm-packages ## the steps of vm on an emulated arm64 machine, from the .deb
	$(call install,qemu-system-arm ipxe-qemu kmod cpio xz-utils)
	$(MAKE) dist ARCHES=arm64
	go run ./examples/images -arch arm64 -o bin/images-arm64
	e2e/vm/run.sh arm64 $(STEPS)

vm-quickstart: images vm-packages ## the commands of the quickstart on a fresh machine
	$(MAKE) dist ARCHES=amd64
	e2e/vm/run.sh quickstart

vm-upgrade: bin/holt-v0.4.0 images kubectl vm-packages ## three machines go from the newest release to this build, under load
	$(MAKE) dist ARCHES=amd64
	e2e/vm/run.sh upgrade

vm-drivers: build images kubectl vm-packages ## two machines with an NFS export that hangs, and a log collector
	e2e/vm/run.sh drivers

# STEPS=hold keeps the machines up. SEED=N repeats an order of the CUTS=30 power cuts.
vm-volumes: build images kubectl restic vm-packages postgresql ## the classes sized and replicated through each failure, power cuts and PostgreSQL
	go build -ldflags '-s -w' -o bin/ledger ./e2e/vm/ledger
	go test -c -ldflags '-s -w' -o bin/mirror.test ./agent/volume/replicated
	go run ./e2e/vm/postgresimage bin/postgres.tar
	e2e/vm/run.sh volumes $(STEPS)

vm-conformance: build images kubectl vm-packages suite ## Kubernetes' tests that need cgroup v2 or CAP_SYS_RESOURCE
	go build -ldflags '-s -w' -o bin/suite ./e2e/conformance/kubernetes/run
	HOLT_SUITE=$(SUITE) e2e/vm/run.sh conformance $(STEPS)

VAGRANT_BOX := bin/debian.box

vagrant-packages:
	$(call install,vagrant vagrant-libvirt)

vagrant-validate: vagrant-packages ## check the Vagrantfile, without a machine
	vagrant validate --ignore-provider

vagrant-box: vagrant-packages ## bin/debian.box, a box for libvirt from the packages of DEBIAN=bookworm; needs root
	$(call install,mmdebstrap fdisk e2fsprogs qemu-utils)
	packaging/vagrant/box.sh $(or $(DEBIAN),bookworm) $(VAGRANT_BOX)

$(VAGRANT_BOX): packaging/vagrant/box.sh e2e/vm/debian.sh
	$(MAKE) vagrant-box

vagrant-test: build images kubectl test-packages vagrant-packages $(VAGRANT_BOX) ## the Vagrantfile with libvirt, with or without KVM; needs root
	$(call install,libvirt-daemon libvirt-daemon-driver-qemu libvirt-clients qemu-system-x86 qemu-utils dnsmasq-base openssh-client)
	e2e/vm/vagrant.sh $(VAGRANT_BOX)
