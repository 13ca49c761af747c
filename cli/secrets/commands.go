package secrets

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
)

func SecretCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Create and edit encrypted Secrets in the working tree",
		Long: `Create and edit encrypted Secrets in the working tree. These commands write files and never contact
the cluster: commit and push the files to deploy them. The files have the SOPS format.

The public keys come from the nearest .sops.yaml, or from spec.secrets.recipients in mainstay.yaml.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := command.NoArgs(cmd, args); err != nil {
				return fmt.Errorf("%w\nTo list the cluster's Secrets, run `mainstay get secrets`", err)
			}
			return nil
		},
	}
	return command.Parent(cmd, secretCreateCommand(), secretEditCommand(), secretEncryptCommand(),
		secretDecryptCommand(), secretRekeyCommand(), secretMergeCommand())
}

func secretCreateCommand() *cobra.Command {
	var s Secret
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Write an encrypted Secret manifest",
		Long: `Write an encrypted Secret manifest to NAME.sops.yaml. Only the public key is needed. The values are
encrypted; the Secret's name and the names of its keys stay readable.

--from-stdin keeps a value out of your shell's history. In a terminal, it prompts for the value.
Otherwise it reads standard input, and removes one trailing newline.

--overwrite changes values in an existing file, and keeps the others. Keeping a value needs the
private key, so without that key you must give every value again.`,
		Example: `  # Prompt for a password
  mainstay secret create db --from-stdin password

  # Replace it with a random one
  openssl rand -hex 16 | mainstay secret create db --from-stdin password --overwrite

  # Take values from the command line and from files
  mainstay secret create app -n shop --from-literal user=app --from-file ca.crt --from-env-file ~/app.env

  # Store credentials for a registry; prompts for the password
  mainstay secret create registry --docker-registry registry.example.com --docker-username ci

  # Store a certificate and its key
  mainstay secret create shop-tls --tls ~/shop.crt --tls-key ~/shop.key`,
		Args: secretCreateArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			s.Name = args[0]
			return WorkspaceOf(cmd).Create(cmd.Context(), s)
		},
	}
	f := cmd.Flags()
	f.StringVarP(&s.Namespace, "namespace", "n", "", "the Secret's `NAMESPACE` (default: none in the manifest)")
	f.StringArrayVar(&s.Literals, "from-literal", nil, "a value, as `KEY=VALUE`; can be repeated")
	f.StringArrayVar(&s.Prompts, "from-stdin", nil, "read the value of `KEY` from a prompt or from standard input")
	f.StringArrayVar(&s.Files, "from-file", nil,
		"a file's content, as `[KEY=]PATH`, or each file of a directory; can be repeated")
	f.StringArrayVar(&s.EnvFiles, "from-env-file", nil, "a `FILE` with KEY=VALUE lines; can be repeated")
	f.StringVar(&s.Registry, "docker-registry", "", "store credentials for the image registry at `HOST`")
	f.StringVar(&s.Username, "docker-username", "", "the user `NAME` for --docker-registry")
	f.StringVar(&s.Password, "docker-password", "",
		"the `PASSWORD` for --docker-registry (default: read from a prompt or from standard input)")
	f.StringVar(&s.Certificate, "tls", "", "store the PEM certificate chain in `FILE`, and its private key")
	f.StringVar(&s.CertificateKey, "tls-key", "", "`FILE` with the private key for --tls (default: the same file)")
	f.StringVar(&s.Type, "type", "", "the Secret's `TYPE`, such as kubernetes.io/basic-auth")
	f.StringVar(&s.File, "file", "", "the manifest `FILE` to write (default: NAME.sops.yaml)")
	f.BoolVar(&s.Overwrite, "overwrite", false, "change the given values if the file exists")
	AddKeyFileFlag(cmd)
	AddClusterPathFlag(cmd)
	return cmd
}

// secretCreateArgs requires a name. It gives a hint to users who type kubectl's syntax.
func secretCreateArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 2 && slices.Contains([]string{"generic", "tls", "docker-registry"}, args[0]) {
		return command.UsageError(cmd, errors.New("omit \""+args[0]+"\": the flags determine the Secret's type"))
	}
	return command.OneArg("the Secret's NAME")(cmd, args)
}

func secretEditCommand() *cobra.Command {
	var readable []string
	cmd := &cobra.Command{
		Use:   "edit FILE",
		Short: "Edit an encrypted file",
		Long: `Open the decrypted content of FILE in your editor, and encrypt the result. Values that you do not
change keep their ciphertext, so the diff shows what changed.

The editor is the one that Git uses: $GIT_EDITOR, core.editor, $VISUAL or $EDITOR. It gets a private
temporary file outside the working tree, which is deleted afterwards.

A value turns readable only if you agree. On a terminal, the command asks. A script names it with
--readable, unless it adds a harmless variable together with its line "# not secret". Otherwise the
value stays encrypted, or the edit is refused.

The key is read from ` + KeyLocations,
		Example: `  mainstay secret edit db.sops.yaml --key-file ~/mainstay.key`,
		Args:    command.OneArg("an encrypted FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			w := WorkspaceOf(cmd)
			w.Readable = readable
			return w.Edit(cmd.Context(), args[0], worktree.GitEditor())
		},
	}
	cmd.Flags().StringSliceVar(&readable, "readable", nil, "allow the edit to turn these `NAMES` readable")
	AddKeyFileFlag(cmd)
	return cmd
}

func secretEncryptCommand() *cobra.Command {
	var keys string
	cmd := &cobra.Command{
		Use:   "encrypt FILE...",
		Short: "Encrypt plain-text files in place",
		Long: `Encrypt plain-text files in place. Only the public key is needed.

In a manifest, data and stringData are encrypted, unless .sops.yaml selects other fields. In any other
file, such as an input of a secretGenerator, every value is encrypted.

In a file such as .env, --keys selects the variables to encrypt. The others stay readable, and can be
changed without the key.

Git's history keeps the values that were already committed. Change them afterwards.`,
		Example: `  # Encrypt a Secret manifest
  mainstay secret encrypt db.yaml

  # Encrypt the inputs of a secretGenerator
  mainstay secret encrypt app.env keystore.p12

  # Encrypt the passwords of a Compose project, but not its image tags
  mainstay secret encrypt --keys 'PASSWORD|TOKEN' .env`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return command.UsageError(cmd, errors.New("`mainstay secret encrypt` requires at least one FILE"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return WorkspaceOf(cmd).Encrypt(args, keys) },
	}
	cmd.Flags().StringVar(&keys, "keys", "", "encrypt only the variables whose names match this `regex`")
	AddClusterPathFlag(cmd)
	return cmd
}

func secretDecryptCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decrypt PATH...",
		Short: "Decrypt files in place",
		Long: `Decrypt files, or all encrypted files in directories, in place. The cluster key stays encrypted. Use
a copy of the repository, so that you cannot commit the plain values by mistake.

The key is read from ` + KeyLocations,
		Example: `  # See why the cluster has rejected a commit after decrypting it
  git clone . ../plain && cd ../plain && mainstay secret decrypt . && mainstay lint`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return command.UsageError(cmd, errors.New("`mainstay secret decrypt` requires at least one PATH"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return WorkspaceOf(cmd).Decrypt(args) },
	}
	AddKeyFileFlag(cmd)
	return cmd
}

func secretMergeCommand() *cobra.Command {
	var install bool
	cmd := &cobra.Command{
		Use:   "merge --install | BASE OURS THEIRS PATH",
		Short: "Let Git merge encrypted files",
		Long: `Merge two versions of an encrypted file key by key. Git runs this command as a merge driver. If both
branches have changed the same value, the file keeps yours, and Git reports a conflict.

--install registers the driver in this clone. In .gitattributes, it lists *.sops.* and the other
files that are encrypted now.

Git passes no flags, so set $MAINSTAY_KEY_FILE.
Otherwise the key is read from ` + KeyLocations,
		Example: `  mainstay secret merge --install`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case install && len(args) == 0:
				return WorkspaceOf(cmd).InstallMergeDriver(cmd.Context())
			case !install && len(args) == 4:
				return WorkspaceOf(cmd).Merge(cmd.Context(), args[0], args[1], args[2], args[3])
			}
			return command.UsageError(cmd, errors.New("pass --install, and then run `git merge`"))
		},
	}
	cmd.Flags().BoolVar(&install, "install", false, "register the merge driver in this clone")
	AddKeyFileFlag(cmd)
	return cmd
}

func secretRekeyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rekey [PATH...]",
		Short: "Encrypt files for the public keys that are configured now",
		Long: `Encrypt files for the public keys that .sops.yaml or mainstay.yaml name now. Run it after you have added
or removed a key there. Without PATH, it covers the whole repository, including the cluster key.

No value changes. If any file cannot be decrypted, no file is written. It is safe to run it again.

A key that decrypts the files is read from ` + KeyLocations,
		Example: `  mainstay secret rekey --key-file ~/old.key`,
		RunE:    func(cmd *cobra.Command, args []string) error { return WorkspaceOf(cmd).Rekey(cmd.Context(), args) },
	}
	AddKeyFileFlag(cmd)
	AddClusterPathFlag(cmd)
	return cmd
}

func KeyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "key",
		Short: "Create the key that decrypts a cluster's Secrets",
	}
	return command.Parent(cmd, keyCreateCommand(), keyPublicCommand())
}

func keyCreateCommand() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "create [--file FILE]",
		Short: "Create a key, and print it once",
		Long: `Create an age key, and print it once. Servers need it to decrypt the repository's Secrets. The
repository and this key are enough to rebuild the cluster, so keep a copy in a password manager.

In a Git repository that names no public key yet, the command also writes the public key to
.sops.yaml. It creates .mainstay/cluster-key.json if that is missing. Commit both files.

If the repository names a public key, such as Flux's, and lacks only the cluster key, the command
creates just that. Keep using your existing age key.`,
		Example: `  # Write a new key to a file outside the repository
  mainstay key create --file ~/mainstay.key

  # Print it, to paste it into a password manager
  mainstay key create`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return WorkspaceOf(cmd).CreateKey(file) },
	}
	f := cmd.Flags()
	f.StringVar(&file, "file", "", "write the key to this new `FILE`, which only you can read, instead of printing it")
	AddClusterPathFlag(cmd)
	// Also accept age-keygen's --output. It is not a real alias, because $MAINSTAY_OUTPUT sets the output format.
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "output" {
			return "file"
		}
		return pflag.NormalizedName(name)
	})
	return cmd
}

func keyPublicCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "public [FILE]",
		Short: "Print the public key of a key file",
		Long: `Print the public key of each age key in FILE. A public key can only encrypt, so it is safe to commit.

Without FILE, the key is read from ` + KeyLocations,
		Example: `  mainstay key public ~/mainstay.key`,
		Args:    command.AtMostOneArg("a key FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			w := WorkspaceOf(cmd)
			w.KeyFile = append(args, w.KeyFile)[0]
			return w.PrintPublicKeys()
		},
	}
	AddKeyFileFlag(cmd)
	return cmd
}

const KeyLocations = `--key-file, or else from ~/mainstay-NAME.key and from where sops looks:
$SOPS_AGE_KEY_FILE, $SOPS_AGE_KEY, and sops/age/keys.txt in your configuration directory.`

func AddKeyFileFlag(cmd *cobra.Command) {
	cmd.Flags().String("key-file", "", "`FILE` with the age key that decrypts Secrets in Git")
}

func AddClusterPathFlag(cmd *cobra.Command) {
	const usage = "`DIRECTORY` in the repository that contains the manifests (default: the one with mainstay.yaml)"
	cmd.Flags().String("path", "", usage)
}

// WorkspaceOf returns the streams and flags that the key and secret commands share.
func WorkspaceOf(cmd *cobra.Command) *Workspace {
	w := &Workspace{In: cmd.InOrStdin(), Out: cmd.OutOrStdout(), Err: cmd.ErrOrStderr()}
	w.KeyFile, _ = cmd.Flags().GetString("key-file") // "" if the command has no such flag
	w.Path, _ = cmd.Flags().GetString("path")
	return w
}
