# -*- mode: ruby -*-
# A Holt cluster on virtual machines, installed by `holt install`. docs/start/vagrant.md has the settings.
#
#   make build images kubectl
#   vagrant up

require_relative "packaging/vagrant/cluster"
require_relative "packaging/vagrant/provisioner"

# A machine joins through a server that is installed already.
ENV["VAGRANT_NO_PARALLEL"] = "yes"

Vagrant.configure("2") do |config|
  cluster = Holt.cluster
  config.vm.box = cluster.box
  config.vm.box_url = cluster.box_url
  # Shared folders need NFS or guest additions, so the provisioner uploads its files.
  config.vm.synced_folder ".", "/vagrant", disabled: true

  # Vagrant prefers the provider that is declared first.
  if Vagrant.has_plugin?("vagrant-libvirt")
    config.vm.provider "libvirt" do |libvirt|
      libvirt.cpus = cluster.cpus
      libvirt.memory = cluster.memory
    end
  end
  config.vm.provider "virtualbox" do |virtualbox|
    virtualbox.cpus = cluster.cpus
    virtualbox.memory = cluster.memory
    virtualbox.linked_clone = true
  end

  cluster.members.each do |member|
    config.vm.define member.name, primary: member == cluster.members.first do |node|
      node.vm.hostname = member.name
      node.vm.network "private_network", ip: member.address
      node.vm.provision "holt"
      node.vm.post_up_message = cluster.next_steps if member == cluster.members.last
    end
  end

  config.trigger.before :up, name: "check the files, and save the settings" do |trigger|
    trigger.ruby do |_env, machine|
      cluster.check_new_machine unless machine.id
      cluster.save_settings
    end
  end
  config.trigger.after :destroy, name: "delete the kubeconfig with the last machine" do |trigger|
    trigger.ruby { FileUtils.rm_f(cluster.kubeconfig) if cluster.created.empty? }
  end
end
