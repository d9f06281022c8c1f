# shellcheck shell=bash disable=SC2034
# Where the nodes are, and asking them with the key that they want: read by the other scripts, which stand in the project's folder.
#
#   HTTP_PORT_1, HTTP_PORT_2, HTTP_PORT_3   ports of the nodes (3000, 3001, 3002)
#   NODE_HOST                               where they are     (PUBLISH_HOST, or 127.0.0.1)
#   ENGRAM_KEY                              the key; it takes the right `operator`
#   ENGRAM_OPERATOR_KEY                     is used where that is empty

# Print a setting of the compose files as Compose finds it: in the environment, else in .env.
setting() { # NAME DEFAULT
    local value=${!1:-}
    if [ -z "$value" ] && [ -r .env ]; then
        value=$(sed -n "s/^[[:space:]]*$1[[:space:]]*=[[:space:]]*//p" .env | tail -n 1 | sed 's/[[:space:]]\{1,\}#.*//' | tr -d "\"'\r")
    fi
    echo "${value:-$2}"
}

key=${ENGRAM_KEY:-$(setting ENGRAM_OPERATOR_KEY '')}
ports=("$(setting HTTP_PORT_1 3000)" "$(setting HTTP_PORT_2 3001)" "$(setting HTTP_PORT_3 3002)")
host=${NODE_HOST:-$(setting PUBLISH_HOST 127.0.0.1)}
case $host in
0.0.0.0) host=127.0.0.1 ;;
'[::]') host='[::1]' ;;
esac

# curl, with the key where others on this machine do not see it, as they see arguments. A node without keys takes no notice.
asked() { # CURL OPTION ...
    if [ -z "$key" ]; then
        curl --silent --noproxy '*' --max-time 10 "$@"
    else
        curl --silent --noproxy '*' --max-time 10 --header 'Engram-Tenant: default' \
            --config <(printf 'header = "X-API-Key: %s"\n' "$key") "$@"
    fi
}
