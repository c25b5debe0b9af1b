"""What every real broker of Kafka needs, in tests and in the benchmark."""

# Arguments of Java. The path of a file with properties follows.
FORMAT = "kafka.tools.StorageTool", "format", "-t", "cmVwbG9nLXBlZXJzLTAwMQ", "-c"
SERVE = ("kafka.Kafka",)


def properties(node_id, directory, address, controllers):
    """Returns the lines for a broker that is also a controller. `controllers` maps the id of each
    node to its second address."""
    return ["process.roles=broker,controller", f"node.id={node_id}", f"log.dirs={directory}",
            "controller.quorum.voters=" + ",".join(f"{i}@{at}" for i, at in controllers.items()),
            f"listeners=PLAINTEXT://{address},CONTROLLER://{controllers[node_id]}",
            "controller.listener.names=CONTROLLER", "offsets.topic.num.partitions=1"]
