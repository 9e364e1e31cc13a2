# The files that the host uploads to a machine, and the check that the machine can run them.

module Holt
  class Programs
    ELF_MACHINES = { 62 => "amd64", 183 => "arm64" }.freeze

    attr_reader :holt, :kubectl, :images

    def initialize(holt, bin)
      @holt = holt
      @kubectl = File.join(bin, "kubectl")
      @images = File.join(bin, "images")
    end

    # The machines have the architecture of the host. Vagrant's own variable corrects a Vagrant that runs under Rosetta.
    def architecture
      ENV.fetch("VAGRANT_HOST_ARCHITECTURE") { RbConfig::CONFIG["host_cpu"].match?(/aarch64|arm64/) ? "arm64" : "amd64" }
    end

    # check ends Vagrant if a file is missing, or is not for the machines.
    def check
      check_program(holt, "build")
      check_program(kubectl, "kubectl") unless carries_kubectl?
      abort "#{images} has no whoami.tar. Run: make images" unless File.file?(File.join(images, "whoami.tar"))
    end

    # `make dist` embeds a compressed kubectl under such a name.
    def carries_kubectl?
      File.binread(holt).match?(/kubectl\.\h{16}\.zst/n)
    end

    private

    def check_program(path, target)
      fault = fault_of(path)
      return unless fault

      abort <<~TEXT
        #{path} #{fault}. The machines need a program for Linux on #{architecture}.
        On Linux, run: make #{target}
        On macOS, unpack the archive that `make dist ARCHES=#{architecture}` builds on Debian, and set HOLT to the holt in it.
      TEXT
    end

    def fault_of(path)
      return "is missing" unless File.file?(path)

      magic, system, machine = File.binread(path, 20).to_s.ljust(20).unpack("a4 @7 C @18 v")
      return "is not a Linux program" unless magic == "\x7fELF" && [0, 3].include?(system) # System V or GNU

      found = ELF_MACHINES.fetch(machine, "another architecture")
      "is for #{found}" unless found == architecture
    end
  end
end
