# The cluster that the Vagrantfile describes: its settings, its machines, and its files on the host.

require "digest"
require "fileutils"
require "json"
require_relative "programs"

module Holt
  ROOT = File.expand_path("../..", __dir__)

  def self.cluster
    @cluster ||= Cluster.new
  end

  # A Member is one machine. Its role is "server" or "agent".
  Member = Struct.new(:role, :name, :address)

  class Cluster
    SETTINGS = %w[SERVERS AGENTS CPUS MEM BOX BOX_URL HOLT].freeze
    DEFAULT_BOX = "debian/bookworm64".freeze
    # VirtualBox allows host-only networks within 192.168.56.0/21 without configuration.
    NETWORK = "192.168.56".freeze
    VIRTUAL_IP = "#{NETWORK}.10".freeze

    attr_reader :members, :cpus, :memory, :programs

    def initialize
      dotfiles = ENV["VAGRANT_DOTFILE_PATH"].to_s
      @dotfiles = File.expand_path(dotfiles.empty? ? ".vagrant" : dotfiles, ROOT)
      @settings = load_settings
      @members = list("server", number("SERVERS", 3, 1..9), 10) + list("agent", number("AGENTS", 0, 0..99), 100)
      @cpus = number("CPUS", 2, 1..64)
      @memory = number("MEM", 2048, 1024..262_144)
      @programs = Programs.new(File.expand_path(@settings.fetch("HOLT", "bin/holt"), ROOT), File.join(ROOT, "bin"))
    end

    # Vagrant ignores the URL if it has a box of that name, so each URL gets a name of its own.
    def box
      @settings.fetch("BOX") { box_url ? "holt-#{Digest::SHA256.hexdigest(box_url)[0, 8]}" : DEFAULT_BOX }
    end

    def box_url
      url = @settings["BOX_URL"]
      url.nil? || url.include?("://") ? url : File.expand_path(url, ROOT)
    end

    # created returns the names of the machines that exist, also of halted machines.
    def created
      Dir.glob("machines/*/*/id", base: @dotfiles).map { |path| path.split("/")[1] }
    end

    # file returns the path of a file that the host keeps for the cluster.
    def file(name)
      File.join(@dotfiles, "holt", name)
    end

    def write(path, content)
      FileUtils.mkdir_p(File.dirname(path), mode: 0o700)
      File.write(path, content, perm: 0o600)
    end

    def kubeconfig
      file("kubeconfig")
    end

    def save_settings
      write(file("settings.json"), "#{JSON.pretty_generate(@settings)}\n")
    end

    # check_new_machine ends Vagrant if a new machine could not be installed.
    def check_new_machine
      programs.check
      return if box != DEFAULT_BOX || box_url || programs.architecture == "amd64"

      abort "The box #{DEFAULT_BOX} is for amd64. Set BOX or BOX_URL to a box for #{programs.architecture} that has systemd."
    end

    def next_steps
      <<~TEXT
        Try the example, use kubectl in a machine, or use it on this host:

          curl http://#{VIRTUAL_IP}/
          vagrant ssh -c 'kubectl get nodes'
          export KUBECONFIG=#{kubeconfig}
      TEXT
    end

    private

    # The environment overrides the settings of the last `vagrant up`. An empty variable restores the default.
    def load_settings
      path = file("settings.json")
      saved = File.exist?(path) ? JSON.parse(File.read(path)) : {}
      given = ENV.to_h.slice(*SETTINGS)
      saved.delete_if { |name, _| name.start_with?("BOX") } if given.key?("BOX") || given.key?("BOX_URL")
      saved.merge(given).reject { |_, value| value == "" }
    rescue JSON::ParserError
      abort "#{path} is not valid JSON. Delete it, and give the settings again."
    end

    def number(name, default, range)
      value = Integer(@settings.fetch(name, default).to_s, 10, exception: false)
      return value if range.cover?(value)

      abort "#{name}=#{@settings[name]}: want a whole number from #{range.min} to #{range.max}"
    end

    # A machine that exists is listed even beyond the count, so `vagrant destroy` finds it.
    def list(role, count, offset)
      existing = created.grep(/\A#{role}-\d+\z/).map { |name| name[/\d+/].to_i }
      ((1..count).to_a | existing).sort.map { |n| Member.new(role, "#{role}-#{n}", "#{NETWORK}.#{offset + n}") }
    end
  end
end
