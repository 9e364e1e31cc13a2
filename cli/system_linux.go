package cli

import "github.com/holt-project/holt/server"

const adminKubeconfig = server.DefaultDataDir + "/admin.kubeconfig"
