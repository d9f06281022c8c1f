# shellcheck shell=bash
# Finding a Compose that can read the compose files: read by the other scripts.

# Print its command. If there is none, print why, and fail. Their `!override` came with Compose 2.24.4.
find_compose() {
    local command version found=''
    for command in 'docker compose' docker-compose; do
        version=$($command version --short 2>/dev/null) || continue
        # A build without a number, such as "dev", is taken for a new one.
        if [[ $version =~ ^v?([0-9]+)\.([0-9]+)\.([0-9]+) ]] &&
            (((BASH_REMATCH[1] * 1000 + BASH_REMATCH[2]) * 1000 + BASH_REMATCH[3] < 2024004)); then
            found+="${found:+, and }$command is $version"
        else
            echo "$command"
            return
        fi
    done
    echo "Compose 2.24.4 or newer is needed, but ${found:-neither docker compose nor docker-compose is installed}"
    return 1
}
