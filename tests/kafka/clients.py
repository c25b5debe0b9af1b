"""Installs those clients of Kafka that Debian lacks into the cache of the tests, on first use. The
files of this directory pin their versions. Most functions return the beginning of a command. A test
is skipped if the machine lacks Java, Go or Node.js."""

import importlib
import pathlib
import shutil
import sys

from harness import Skip, needs
from npm import CACHE, cached, node_modules

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "bench"))
from install import go, step  # noqa: E402
from processes import Failed  # noqa: E402

JVM = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
       "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]


def python_packages():
    pins = HERE / "requirements.txt"
    return cached(CACHE, [pins], lambda directory: step(
        sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--only-binary", ":all:",
        "--target", directory, "-r", pins), "kafka-python")


def python():
    """Returns a Python with confluent-kafka and kafka-python. -S hides the packages of Debian."""
    return ["env", f"PYTHONPATH={python_packages()}:{HERE.parent / 'lib'}", sys.executable, "-BS"]


def module(name):
    """Imports one of these packages into the process of a test."""
    sys.path.insert(0, str(python_packages()))
    return importlib.import_module(name)


def jars(pom="pom.xml"):
    """Returns the class path of Kafka's client and tools, or of another file for Maven."""
    needs(shutil.which("java") and shutil.which("mvn"), "no Java with Maven")

    def fill(directory):
        shutil.copy(HERE / pom, directory / "pom.xml")
        step("mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=.",
             cwd=directory)

    return str(cached(CACHE, [HERE / pom], fill, "kafka-jars") / "*")


def java(source=None, pom="pom.xml"):
    """Returns the command of the class in a .java file. Without one, add the name of a class, such
    as org.apache.kafka.tools.TopicCommand."""
    path = jars(pom)
    if not source:
        return [*JVM, "-cp", path]
    needs(shutil.which("javac"), "no Java compiler")
    source = pathlib.Path(source)
    classes = cached(CACHE, [HERE / pom, source], lambda directory: step(
        "javac", "-proc:none", "-cp", path, "-d", directory, source), f"kafka-{source.stem}")
    return [*JVM, "-cp", f"{path}:{classes}", source.stem]


def connect(name):
    """Returns the command of a class of Kafka Connect, such as cli.ConnectStandalone."""
    return [*JVM, "-cp", jars("connect.xml"), f"org.apache.kafka.connect.{name}"]


def franz(source):
    """Returns the command of the program in a .go file, which may import franz-go or Sarama."""
    try:
        compiler = go()
    except Failed as error:
        raise Skip(str(error)) from None
    sources = [pathlib.Path(source), HERE / "go.mod", HERE / "go.sum"]

    def fill(directory):
        for path in sources:
            shutil.copy(path, directory)
        step(compiler, "build", "-o", "program", ".", cwd=directory)

    return [str(cached(CACHE, sources, fill, f"kafka-go-{sources[0].stem}") / "program")]


def kafkajs(source):
    """Returns the command of a CommonJS program, which may require KafkaJS."""
    return ["env", f"NODE_PATH={node_modules(HERE)}", "node", str(source)]


# Each function returns the command of a program that load/kafka_load.py describes.
LOADS = {"Java": lambda: java(HERE / "load/KafkaLoad.java", "client.xml"),
         "librdkafka": lambda: [*python(), str(HERE / "load/kafka_load.py")],
         "franz-go": lambda: franz(HERE / "load/kafka_load.go")}
