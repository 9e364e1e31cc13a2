# The provisioner "holt". It installs a machine once. Later runs keep the machine's program and settings.

require "tempfile"
require "yaml"
require_relative "cluster"

module Holt
  class Provisioner < Vagrant.plugin("2", :provisioner)
    UPLOADS = "/var/tmp/holt-vagrant".freeze
    ADMIN_KUBECONFIG = "/var/lib/holt/server/admin.kubeconfig".freeze
    KUBECONFIG_FIELDS = {
      "cluster" => %w[server certificate-authority-data],
      "user" => %w[client-certificate-data client-key-data],
      "context" => %w[cluster user]
    }.freeze

    class Error < Vagrant::Errors::VagrantError
      def initialize(message)
        @text = message
        super()
      end

      def error_message
        @text
      end
    end

    # Each step leaves a mark when it is done, so a run that was interrupted can be repeated.
    def provision
      if installed?(machine, member.role)
        say "Holt is installed, and stays as it is."
        sudo "systemctl enable --quiet --now holt@#{member.role}"
      else
        FileUtils.rm_f(equipped_mark)
        with_uploads { install }
      end
      with_uploads { equip } unless equipped_mark.exist?
      cluster.write(cluster.kubeconfig, kubeconfig) unless File.exist?(cluster.kubeconfig)
      start_example if member == cluster.members.last && File.exist?(example_mark)
    end

    private

    def cluster
      Holt.cluster
    end

    def member
      cluster.members.find { |m| m.name == machine.name.to_s }
    end

    def equipped_mark
      machine.data_dir.join("holt_equipped")
    end

    def example_mark
      cluster.file("example-pending")
    end

    # `holt install` writes this file last, and `holt reset` deletes it.
    def installed?(target, role)
      target.communicate.test("test -e /etc/holt/#{role}.yaml")
    end

    def install
      cluster.programs.check
      flags = member.role == "server" ? "--bind #{member.address} --virtual-ip #{Cluster::VIRTUAL_IP}" : "--node-ip #{member.address}"
      if (server = other_server)
        upload_text read(server, "holt token create --role #{member.role}"), "token"
        flags += " --join https://#{Cluster::VIRTUAL_IP}:6443 --token-file #{UPLOADS}/token"
      else
        cluster.write(example_mark, "")
      end
      upload cluster.programs.holt, "holt"
      say "holt install #{flags}"
      sudo "chmod +x #{UPLOADS}/holt && #{UPLOADS}/holt install #{flags}"
    end

    # other_server returns a running server that has Holt, or nil if this machine has to start the cluster.
    def other_server
      names = (cluster.members.select { |m| m.role == "server" }.map(&:name) & cluster.created) - [member.name]
      servers = machine.env.active_machines.select { |name, _| names.include?(name.to_s) }.map { |key| machine.env.machine(*key) }
      running, halted = servers.partition { |server| server.state.id == :running }
      found = running.find { |server| installed?(server, "server") }
      return found if found || (halted.empty? && member.role == "server")

      needed = halted.empty? ? "--provision server-1" : halted.map(&:name).join(" ")
      raise Error, "#{member.name} needs a running server to join. First run: vagrant up #{needed}"
    end

    # equip adds the examples, the images that their subfolders use, and kubectl with its credentials.
    def equip
      Dir.glob("*.tar", base: cluster.programs.images) { |name| upload File.join(cluster.programs.images, name), name }
      sudo "holt image import #{UPLOADS}/*.tar"
      unless machine.communicate.test("command -v kubectl")
        upload cluster.programs.kubectl, "kubectl"
        sudo "install #{UPLOADS}/kubectl /usr/local/bin/"
      end
      # The file of the newest server has a context for each server.
      credentials = kubeconfig
      cluster.write(cluster.kubeconfig, credentials) if member.role == "server"
      upload_text credentials, "kubeconfig"
      run "install -D -m 0600 #{UPLOADS}/kubeconfig ~/.kube/config"
      Dir.glob("examples/**/*.yaml", base: ROOT).each do |path|
        run "mkdir -p #{File.dirname(path)}"
        machine.communicate.upload(File.join(ROOT, path), path)
      end
      FileUtils.touch(equipped_mark)
    end

    # kubeconfig drops all but the addresses, the CA, the certificate and the key. With a field such as exec, a machine could
    # run a program on the host.
    def kubeconfig
      config = YAML.safe_load(read(member.role == "server" ? machine : other_server, "cat #{ADMIN_KUBECONFIG}"))
      kept = config.slice("apiVersion", "kind", "current-context")
      KUBECONFIG_FIELDS.each do |kind, fields|
        kept["#{kind}s"] = config["#{kind}s"].map { |entry| { "name" => entry["name"], kind => entry[kind].slice(*fields) } }
      end
      YAML.dump(kept)
    end

    # Node ports are open only at a node's own address. The Ingress serves the example at the virtual IP too.
    def start_example
      say "Starting the example"
      with_uploads do
        upload File.join(cluster.programs.images, "whoami.tar"), "whoami.tar"
        run "holt push #{UPLOADS}/whoami.tar"
      end
      run "kubectl apply -f examples/"
      run "kubectl create ingress whoami --rule '/*=whoami:80' || kubectl get ingress whoami"
      run "kubectl rollout status deployment/whoami --timeout=10m"
      File.delete(example_mark)
    end

    def with_uploads
      run "rm -rf #{UPLOADS} && mkdir -m 0700 #{UPLOADS}"
      yield
      run "rm -rf #{UPLOADS}"
    end

    def upload(path, name)
      say "Uploading #{name}"
      machine.communicate.upload(path, "#{UPLOADS}/#{name}")
    end

    def upload_text(text, name)
      Tempfile.create(name) do |file|
        file.write(text)
        file.flush
        upload file.path, name
      end
    end

    def read(server, command)
      text = +""
      server.communicate.sudo(command) { |stream, data| text << data if stream == :stdout }
      text
    end

    def run(command, sudo: false)
      machine.communicate.execute(command, sudo: sudo) { |_, data| machine.ui.detail(data.chomp) unless data.strip.empty? }
    end

    def sudo(command)
      run(command, sudo: true)
    end

    def say(text)
      machine.ui.info(text)
    end
  end

  class Plugin < Vagrant.plugin("2")
    name "holt"
    provisioner(:holt) { Provisioner }
  end
end
